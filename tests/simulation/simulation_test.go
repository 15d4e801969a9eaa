package simulation

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/linearizability"
	"github.com/upkeep-kv/upkeep/tests/longrun"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

const (
	// parallel is the number of concurrent runs. While one run waits for the disk, others can use the processor.
	parallel = 3
	// leastTime is the real time that a run gets for its steps, even if it had to wait for others until the end of the test.
	leastTime = 2 * time.Second
)

func TestSimulation(t *testing.T) {
	length, long := longrun.Length(t, 10*time.Second), longrun.Asked(t)
	batch := parallel
	seed, only := longrun.Seed(t)
	if only {
		batch = 1
	}
	var sum totals
	end := virtual.RealTime() + length
	for first := seed; !t.Failed() && (seed == first || !only && virtual.RealTime() < end); seed += parallel {
		// Each batch is a subtest, so that its files are removed before the next batch starts.
		t.Run("batch", func(t *testing.T) {
			for i := range batch {
				seed := seed + uint64(i)
				t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
					t.Parallel()
					own := max(end, virtual.RealTime()+leastTime)
					late := func() bool { return virtual.RealTime() > own }
					var h *linearizability.History
					virtual.Test(t, func(t *testing.T) { h = simulate(t, seed, long, late) })
					if h != nil {
						report := linearizability.Check(h)
						t.Logf("%v of virtual time: %v", h.Took.Round(time.Second), report)
						linearizability.Require(t, h, report)
						sum.add(h, report)
					}
				})
			}
		})
	}
	fmt.Printf("simulation: %d runs, %.1f cluster-hours, %d faults and other steps, %d requests answered, %d events watched\n",
		sum.runs, sum.simulated.Hours(), sum.steps, sum.answered, sum.events)
}

// totals are the sums over all runs.
type totals struct {
	sync.Mutex
	runs, steps, answered, events int
	simulated                     time.Duration
}

func (s *totals) add(h *linearizability.History, report *linearizability.Report) {
	s.Lock()
	defer s.Unlock()
	s.runs++
	s.steps += len(h.Faults)
	s.answered += report.Ops
	s.events += report.Events
	s.simulated += h.Took
}

// pace contains the durations of a run. The cost of a simulation is proportional to the number of heartbeats and
// requests, and elections take a fixed number of heartbeats. With slow heartbeats, a simulated day therefore costs no
// more than an hour with fast ones.
type pace struct {
	heartbeat time.Duration
	length    time.Duration // of the run
	step      time.Duration // longest time between two steps
	pause     time.Duration // longest time between two requests of a client
	patience  time.Duration // timeout of a request
	delay     time.Duration // longest delay of a message on a healthy link
	retention time.Duration // zero if only clients compact
}

// busy is the pace of a run in which many requests overlap with each other, and with each fault. Many short runs of this
// kind find more bugs than a few long ones.
func busy() pace {
	const heartbeat = 20 * time.Millisecond
	return pace{heartbeat: heartbeat, length: 300 * heartbeat, step: 25 * heartbeat, pause: heartbeat / 2, patience: 25 * heartbeat, delay: heartbeat / 10}
}

// calm is the pace of a run that lasts for minutes or hours, in which members maintain themselves.
func calm(rng *rand.Rand, long bool) pace {
	heartbeat := []time.Duration{200 * time.Millisecond, time.Second, time.Second, 5 * time.Second, 5 * time.Second}[rng.IntN(5)]
	p := pace{heartbeat: heartbeat, length: 600 * heartbeat, step: 200 * heartbeat, pause: 10 * heartbeat, patience: 30*time.Second + 30*heartbeat}
	if long {
		p.length *= time.Duration(6 + rng.IntN(14))
	}
	if rng.IntN(3) == 0 {
		p.retention = p.length / 4
	}
	return p
}

// run is one simulated cluster.
type run struct {
	t      *testing.T
	c      *cluster.Cluster
	rng    *rand.Rand
	pace   pace
	load   *load
	seen   *seen
	paused map[*cluster.Member]bool
}

// simulate executes one run, and returns the history of its clients. Before each step, it calls the function late. If
// late returns true, the run has no further steps, but still makes all final checks.
func simulate(t *testing.T, seed uint64, long bool, late func() bool) *linearizability.History {
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("to reproduce: UPKEEP_TEST_SEED=%d go test ./tests/simulation -count=20", seed)
		}
	})
	r := &run{t: t, rng: rand.New(rand.NewPCG(seed, 1)), pace: busy(), seen: newSeen(), paused: map[*cluster.Member]bool{}}
	entries := uint64(200) // between two snapshots
	if seed%2 == 0 {
		r.pace, entries = calm(r.rng, long), 30
	}
	keepLog := -r.rng.Int64N(2) // decides whether members that lag get entries of the log or a state transfer
	options := []cluster.Option{cluster.Heartbeat(r.pace.heartbeat), cluster.Seed(seed), cluster.Configure(func(c *config.Config) {
		c.SnapshotCount, c.SnapshotCatchUpEntries, c.Upkeep.KeepLogBytes = entries, entries/3, keepLog
		c.WatchProgressNotifyInterval = 10 * r.pace.pause
	})}
	if r.pace.retention > 0 {
		options = append(options, cluster.Retention(r.pace.retention))
	}
	r.c = cluster.Start(t, options...)
	r.load = startLoad(t, r.c, seed, r.pace)
	r.quiet()
	for start := time.Now(); time.Since(start) < r.pace.length && !late(); {
		time.Sleep(r.upTo(r.pace.step))
		r.step()
		r.check()
	}
	r.quiet()
	h := r.load.finish()
	r.c.WaitApplied()
	r.check()
	members := r.c.Members()
	for _, m := range members {
		m.Stop()
	}
	r.checkLogs(members)
	return h
}

// upTo returns a random duration below d.
func (r *run) upTo(d time.Duration) time.Duration { return time.Duration(r.rng.Int64N(int64(d))) }

// up returns the members that are running and not paused.
func (r *run) up() []*cluster.Member {
	var out []*cluster.Member
	for _, m := range r.c.Members() {
		if m.Running() && !r.paused[m] {
			out = append(out, m)
		}
	}
	return out
}
