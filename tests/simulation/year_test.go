package simulation

import (
	"cmp"
	"flag"
	"path/filepath"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/linearizability"
	"github.com/upkeep-kv/upkeep/tests/support/replay"
)

var days = flag.Int("days", 1, "let the cluster of a year live for at least this number of days")

const (
	// yearHeartbeat is long, because heartbeats take most of the processor time.
	yearHeartbeat = time.Second
	// longestElection is the longest time for which writes may stop while a majority runs. An election takes 10 to 20
	// heartbeats, and is repeated if the votes are split.
	longestElection = 100 * yearHeartbeat
	standbys        = 2
)

// year is a run of five machines with --join, which have one episode a day. Nobody repairs the cluster, except where
// the manual says so. In addition to the invariants, it checks that
//
//   - writes stop only for an election, or while a majority of the voters is down;
//   - after each episode, all machines are members of one cluster, have all writes, and the wanted number of them vote.
type year struct {
	*run
	// all are the machines that exist, running or not. The first three are listed in --join.
	all           []*cluster.Member
	copies        map[*cluster.Member]string // an old copy of the data directory
	beforeForcing map[string]bool            // the copies that are older than the last forcing
	taken         map[string]bool            // the addresses of machines that do not belong to the cluster
	skipped       time.Duration              // by which the clocks of the machines are ahead
	// excused are the periods in which a majority may have been down, in their order.
	excused []period
}

func (r *run) year(plan replay.Plan) *linearizability.History {
	y := r.startYear(plan.Seed)
	r.load = startLoad(r.t, r.c, plan.Seed, r.pace, r.omittedClients(plan), 0)
	r.playEpisodes(plan, y.episodes(), *days, y.play)
	end := r.load.now()
	h := r.conclude()
	if plan.Only == nil { // the other runs may lack the clients
		y.checkPauses(h, end)
	}
	return h
}

// startYear starts the cluster of a year, without clients.
func (r *run) startYear(seed uint64) *year {
	r.pace = pace{heartbeat: yearHeartbeat, pause: 20 * yearHeartbeat, patience: 5 * yearHeartbeat}
	r.machines = &machines{
		list: filepath.Join(r.t.TempDir(), "machines"), voters: voters, replaceAfter: 10 * time.Minute,
	}
	y := &year{run: r, copies: map[*cluster.Member]string{}, beforeForcing: map[string]bool{}, taken: map[string]bool{}}
	// The audit of each vote reads the whole log, so its files are small.
	r.start(seed, []cluster.Option{cluster.Joined(), cluster.LogSegments(64 << 10)})
	y.found(1 + seed/longCycle)
	return y
}

// found starts the machines of the nth year in a random order, up to an hour apart.
func (y *year) found(n uint64) {
	y.all = y.c.Members()
	for _, m := range y.all {
		m.Stop()
		y.off[m] = true
		y.wipe(m)
		m.Reconfigure(y.useList)
	}
	y.seen.forgetCluster()
	for range standbys {
		y.buy()
	}
	apart := []time.Duration{
		time.Millisecond, time.Second, time.Second, 10 * time.Second, 10 * time.Second,
		time.Minute, time.Minute, time.Minute,
	}[n%8]
	if n%32 == 0 {
		apart = time.Hour
	}
	for _, i := range y.rng.Perm(len(y.all)) {
		time.Sleep(y.upTo(apart))
		y.switchOn(y.all[i])
	}
	y.awaitRecovery()
	y.c.Refresh()
	if n%8 != 0 { // most of the time would be spent waiting for the ten minutes of the default policy
		y.machines.replaceAfter = 90 * time.Second
		y.setPolicy()
	}
}

func (y *year) useList(cfg *config.Config) { cfg.Join = []string{y.machines.list} }

// play plays the episode of one day. In half of them, another machine crashes during the recovery.
func (y *year) play(episode func()) {
	episode()
	if y.rng.IntN(2) == 0 {
		time.Sleep(y.upTo(30 * time.Second))
		y.crashMeanwhile()
	}
	y.awaitRecovery()
	y.c.Refresh()
	written := y.awaitWrite()
	for _, m := range y.running() {
		y.c.Wait(m.Name+" to have all acknowledged writes", func() bool {
			_, err := y.load.readAll(m, written)
			return err == nil
		})
	}
	y.check()
	y.skipDay()
}

// skipDay sets the clocks of all machines to the next day, so daily maintenance becomes due. Waiting would cost a
// minute of processor time.
func (y *year) skipDay() {
	y.skipped += 24 * time.Hour
	for _, m := range y.all {
		m.SetClock(y.skipped)
	}
}

// crashMeanwhile lets a random machine crash. It may be needed for a majority, so writes may stop.
func (y *year) crashMeanwhile() {
	y.withoutMajority(func() {
		m := oneOf(y.rng, y.running()...)
		y.crash(m)
		time.Sleep(y.upTo(time.Minute))
		y.switchOn(m)
	})
}

// withoutMajority allows writes to stop during a fault, and waits until they continue.
func (y *year) withoutMajority(fault func()) {
	from := y.load.now()
	fault()
	y.awaitWrite()
	y.excused = append(y.excused, period{from, y.load.now()})
}

// checkPauses checks that writes have not stopped for longer than an election, up to the given time of the history.
func (y *year) checkPauses(h *linearizability.History, end time.Duration) {
	served := append(slices.Clone(y.excused), period{end, end})
	for _, op := range acknowledgedWrites(h) {
		if op.ReturnTime < end {
			served = append(served, period{op.ReturnTime, op.ReturnTime})
		}
	}
	slices.SortFunc(served, func(a, b period) int { return cmp.Compare(a.from, b.from) })
	var last time.Duration
	for _, p := range served {
		if pause := p.from - last; pause > longestElection {
			y.t.Errorf("from %v on, no write was acknowledged for %v, although a majority was running", last, pause)
		}
		last = max(last, p.to)
	}
}

// awaitWrite waits until a write is acknowledged, and returns its revision.
func (y *year) awaitWrite() (rev int64) {
	y.t.Helper()
	y.await("a write is acknowledged", func() bool {
		rev = y.load.Put(y.rng.IntN(len(y.load.targets)), "awaited", 0).Rev
		return rev != 0
	})
	return rev
}

// awaitRecovery waits until the running machines are exactly the members of the cluster, and the wanted number of them
// vote.
func (y *year) awaitRecovery() {
	y.t.Helper()
	y.awaitMembers(y.running())
}

func (y *year) await(goal string, condition func() bool) {
	y.t.Helper()
	for end := time.Now().Add(recoveryTime); !condition(); time.Sleep(time.Second) {
		if time.Now().After(end) {
			y.t.Fatalf("it takes more than %v until %s: %s", recoveryTime, goal, y.machineProblem(y.running()))
		}
	}
}

func (y *year) running() []*cluster.Member {
	return slices.DeleteFunc(slices.Clone(y.all), func(m *cluster.Member) bool { return y.off[m] })
}

// voting returns the running machines that vote.
func (y *year) voting() []*cluster.Member {
	return slices.DeleteFunc(y.running(), func(m *cluster.Member) bool {
		s := m.Server()
		return s == nil || !slices.ContainsFunc(s.Members(), func(one membership.Member) bool {
			return one.ID == s.ID() && !one.IsLearner && slices.Equal(one.PeerURLs, []string{m.PeerURL()})
		})
	})
}

// victim returns a running machine: the leader, another voter or a standby.
func (y *year) victim() *cluster.Member {
	if y.rng.IntN(3) == 0 {
		return y.c.Leader()
	}
	return oneOf(y.rng, y.running()...)
}
