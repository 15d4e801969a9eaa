package metrics

import (
	"flag"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

var (
	otherUpkeep = flag.String("upkeep", "", "program to test instead of a build of this source")
	patience    = flag.Duration("patience", time.Minute, "how long to repeat a comparison that finds differences")
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// scenario is something that happens to a cluster.
type scenario struct {
	name string
	play func(*side)
	// differs names the metrics that change differently in this scenario. docs/metrics.md must give the reason.
	differs []string
	// anyLeader means that the sides may have different leaders. The sums over all members are compared then.
	anyLeader bool
	// outage means that a member is down, or has just returned.
	outage bool
}

var neverSlow = []string{"--warning-apply-duration=1h", "--warning-unary-request-duration=1h"}

// TestCluster compares clusters of three members, in which no request counts as slow.
func TestCluster(t *testing.T) {
	longrun.Only(t)
	t.Parallel()
	p := startPair(t, 3, neverSlow...)
	p.settle("the start", compareStarts)
	for _, s := range scenariosOfCluster() {
		p.play(s)
	}
	p.compareUse()
	p.compareShapes()
}

// TestSlowRequests compares single members, on which every request counts as slow.
func TestSlowRequests(t *testing.T) {
	t.Parallel()
	p := startPair(t, 1, "--warning-apply-duration=1ns", "--warning-unary-request-duration=1ns")
	p.settle("the start", compareStarts)
	for _, s := range scenariosOfRequests() {
		p.play(s)
	}
}

// TestAutomaticCompaction compares only the log, because the programs compact at different moments.
func TestAutomaticCompaction(t *testing.T) {
	t.Parallel()
	p := startPair(t, 1, slices.Concat(neverSlow, []string{"--auto-compaction-retention=1s"})...)
	p.onBoth(func(s *side) {
		s.ok(s.client.Put(s.ctx, "a", secret))
		s.ok(s.client.Put(s.ctx, "a", secret))
		s.await(0, "etcd_debugging_mvcc_compact_revision", 3)
	})
	p.settle("automatic compaction", p.compareLines)
}

// pair is a cluster of each program.
type pair struct {
	t            *testing.T
	upkeep, etcd *side
}

func startPair(t *testing.T, members int, flags ...string) *pair {
	etcd := proc.Peer(t, "etcd")
	upkeep := *otherUpkeep
	if upkeep == "" {
		upkeep = proc.Build(t, "upkeep")
	}
	p := &pair{t: t, etcd: newSide(t, etcd, members, flags)}
	p.upkeep = newSide(t, upkeep, members, slices.Concat(flags, flagsOfUpkeep))
	p.onBoth((*side).start)
	return p
}

// play plays a scenario on both clusters, and compares its effects.
func (p *pair) play(s scenario) {
	began := time.Now()
	p.onBoth(s.play)
	p.settle(s.name, func(ours, theirs observation) []string {
		return append(compareChanges(ours, theirs, s), p.compareLines(ours, theirs)...)
	})
	p.t.Logf("%s: %v", s.name, time.Since(began).Round(time.Millisecond))
}

// onBoth calls do for both clusters at the same time, because much of the time is spent waiting.
func (p *pair) onBoth(do func(*side)) {
	var calls sync.WaitGroup
	var returned [2]bool
	for i, s := range []*side{p.upkeep, p.etcd} {
		calls.Go(func() {
			do(s)
			returned[i] = true
		})
	}
	calls.Wait()
	if slices.Contains(returned[:], false) {
		p.t.FailNow() // do has reported the reason
	}
}

// settle repeats a comparison until it finds no differences, and otherwise reports them. The last observations become
// the basis of the next ones. So an effect that is still missing on both sides is compared with the next scenario.
func (p *pair) settle(name string, compare func(ours, theirs observation) []string) {
	deadline := time.Now().Add(*patience)
	if p.t.Failed() {
		deadline = time.Now().Add(min(*patience, 5*time.Second))
	}
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		time.Sleep(pause)
		ours, theirs := p.upkeep.observe(), p.etcd.observe()
		differences := compare(ours, theirs)
		if len(differences) > 0 && time.Now().Before(deadline) {
			continue
		}
		if len(differences) > 0 {
			slices.Sort(differences)
			p.t.Errorf("%s:\n%s", name, strings.Join(slices.Compact(differences), "\n"))
		}
		p.upkeep.accept(ours)
		p.etcd.accept(theirs)
		return
	}
}

// The cluster version is set only once, so a member that restarts must take it from its database.
func TestClusterVersionAfterRestart(t *testing.T) {
	t.Parallel()
	m := proc.Start(t, proc.Build(t, "upkeep"), 1).Members[0]
	for range 2 {
		wait.Until(t, "the metric for the cluster version", func() bool {
			_, text := proc.Get(t, m.ClientURL+"/metrics")
			return strings.Contains(text, `etcd_cluster_version{cluster_version="3.7"} 1`)
		})
		m.Stop()
		m.Restart()
	}
}
