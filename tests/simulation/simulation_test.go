package simulation

import (
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/internal/replay"
	"github.com/upkeep-kv/upkeep/tests/linearizability"
	"github.com/upkeep-kv/upkeep/tests/longrun"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestSimulation runs a fixed number of seeds. A long run continues with further seeds until its time is up.
func TestSimulation(t *testing.T) {
	first, single := longrun.Seed(t)
	only, err := replay.ParseParts(os.Getenv(replay.OnlyVariable))
	if err != nil {
		t.Fatalf("%s: %v", replay.OnlyVariable, err)
	}
	seeds, long := uint64(6), longrun.Asked(t)
	switch {
	case single:
		seeds = 1
	case virtual.RaceDetector:
		seeds = 2 // a busy run with backups, and a calm one with --join
	}
	var sum totals
	end := virtual.RealTime() + longrun.Length(t, 0)
	for seed := first; !t.Failed() && (seed-first < seeds || long && !single && virtual.RealTime() < end); seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			plan, j := replay.Plan{Seed: seed, Only: only}, openJournal(t)
			cryptotest.SetGlobalRandom(t, seed)
			var h *linearizability.History
			virtual.Test(t, func(t *testing.T) { h = simulate(t, plan, long, j) })
			if h != nil {
				j.addHistory(h)
				report := linearizability.Check(h)
				linearizability.Require(t, h, report)
				t.Logf("%v of virtual time: %v", h.Took.Round(time.Second), report)
				sum.add(h, report)
			}
		})
	}
	fmt.Printf("simulation: %d runs, %.1f cluster-hours, %d faults and other steps, %d requests answered, %d events watched\n",
		sum.runs, sum.simulated.Hours(), sum.steps, sum.answered, sum.events)
}

// totals are the sums over all runs.
type totals struct {
	runs, steps, answered, events int
	simulated                     time.Duration
}

func (s *totals) add(h *linearizability.History, report *linearizability.Report) {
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
	t       *testing.T
	c       *cluster.Cluster
	rng     *rand.Rand
	pace    pace
	load    *load
	seen    *seen
	paused  map[*cluster.Member]bool
	journal *journal
	variant
}

// simulate executes one run, and returns the history of its clients.
func simulate(t *testing.T, plan replay.Plan, long bool, j *journal) *linearizability.History {
	seed := plan.Seed
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("to search for the same failure with an exact replay: %s", plan.Command())
		}
	})
	r := &run{t: t, journal: j, rng: rand.New(rand.NewPCG(seed, 1)), pace: busy(), seen: newSeen(), paused: map[*cluster.Member]bool{}}
	entries := uint64(200) // between two snapshots
	if seed%2 == 0 {
		r.pace, entries = calm(r.rng, long), 30
	}
	keepLog := -r.rng.Int64N(2) // decides whether members that lag get entries of the log or a state transfer
	options := []cluster.Option{cluster.Heartbeat(r.pace.heartbeat), cluster.Seed(seed), cluster.Configure(func(c *config.Config) {
		c.SnapshotCount, c.SnapshotCatchUpEntries, c.Upkeep.KeepLogBytes = entries, entries/3, keepLog
		c.WatchProgressNotifyInterval = 10 * r.pace.pause
	})}
	options = append(options, r.chooseVariant(seed)...)
	if r.pace.retention > 0 {
		options = append(options, cluster.Retention(r.pace.retention))
	}
	r.c = cluster.Start(t, append(options, j.options(r.pace)...)...)
	r.load = startLoad(t, r.c, seed, r.pace, r.omittedClients(plan), r.padding)
	r.quiet()
	r.takeSteps(plan)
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
