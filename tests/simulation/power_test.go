package simulation

import (
	"context"
	"regexp"
	"time"

	"github.com/upkeep-kv/upkeep/server/maintenance/repair"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// cutPower lets a member lose its power in the middle of a sync, while it does something that writes files.
func (r *run) cutPower(m *cluster.Member) {
	r.t.Helper()
	if r.off[m] {
		r.cutPowerAtStart(m)
		return
	}
	s := m.Server()
	if s == nil || r.paused[m] {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.pace.patience)
	defer cancel()
	var cut *powerCut
	switch client, url := m.Client(), m.ClientURL(); r.rng.IntN(5) {
	case 0:
		cut = r.planCut(m, "any work", "", 20)
	case 1:
		cut = r.planCut(m, "a commit", "/db$", 4)
	case 2, 3:
		cut = r.planCut(m, "a defragmentation", `/db\.tmp|/snap/$`, 5)
		cut.meanwhile(func() { _, _ = client.Defragment(ctx, url) }) // fails if the power does
	case 4:
		cut = r.planCut(m, "a rebuild", "/snap/($|[^d])", 5)
		cut.meanwhile(func() { _, _ = s.Rebuild(ctx, repair.Options{}) }) // fails if the power does
	}
	cut.await(ctx)
	cancel()
	<-cut.ended
}

// cutPowerRepeatedly cuts the power of a member several times, each time soon after its start. A member that catches up writes many
// entries at once, and so a cut often tears a record or hits a new file of the log.
func (r *run) cutPowerRepeatedly(m *cluster.Member) {
	r.t.Helper()
	r.quiet()
	r.note("%s loses its power", m.Name)
	r.kill(m)
	for range 6 {
		time.Sleep(r.upTo(5 * r.pace.heartbeat))
		if r.rng.IntN(3) == 0 {
			r.startWithCut(m, "/wal/$", 2)
		} else {
			r.startWithCut(m, `\.wal$`, 5)
		}
	}
}

// cutPowerOfAll lets all members lose their power while clients write. One of them stays off, so the others alone must have all acknowledged writes.
func (r *run) cutPowerOfAll(stays *cluster.Member) {
	r.t.Helper()
	r.quiet()
	r.note("all members lose their power, and only %s stays off", stays.Name)
	for _, m := range r.c.Members() {
		r.kill(m)
	}
	for _, m := range r.without(stays) {
		r.launch(m)
	}
	time.Sleep(20 * r.pace.heartbeat)
}

// cutPowerDuringTransfer cuts a member off until it has missed many entries, and cuts its power soon after it has received a state transfer.
// If the others have kept the log for it, it gets no transfer.
func (r *run) cutPowerDuringTransfer(m *cluster.Member) {
	r.t.Helper()
	r.quiet()
	r.note("%s is cut off, and misses many entries", m.Name)
	r.c.Partition(m)
	time.Sleep(60 * r.pace.heartbeat)
	cut := r.planCutAfter(m, "a state transfer", "/snap/($|[^d])", "", 5)
	r.c.Heal()
	ctx, cancel := context.WithTimeout(context.Background(), 30*r.pace.heartbeat)
	defer cancel()
	cut.await(ctx)
}

// cutPowerAtStart starts a member, and cuts its power while it starts or catches up, possibly by a state transfer.
func (r *run) cutPowerAtStart(m *cluster.Member) {
	r.t.Helper()
	if !r.isChanging(m) {
		r.startWithCut(m, []string{"", "/snap/"}[r.rng.IntN(2)], 10)
	}
}

// startWithCut starts a member, and cuts its power as planCut does.
func (r *run) startWithCut(m *cluster.Member, pattern string, most int) {
	r.t.Helper()
	r.startWithCutDuring(m, "its start", pattern, most)
}

func (r *run) startWithCutDuring(m *cluster.Member, during, pattern string, most int) {
	r.t.Helper()
	cut := r.planCut(m, during, pattern, most)
	if r.machines != nil {
		r.launch(m)
	} else {
		delete(r.off, m)
		if err := m.TryStart(); err != nil && !cut.happened() {
			r.t.Fatalf("starting %s: %v", m.Name, err)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*r.pace.heartbeat)
	defer cancel()
	cut.await(ctx)
}

// powerCut is a planned loss of power.
type powerCut struct {
	r      *run
	m      *cluster.Member
	during string
	failed <-chan struct{}
	ended  chan struct{} // closed unless the function that was passed to meanwhile is running
	work   bool          // whether meanwhile was called
}

// planCut cuts the power of m at one of its next most syncs of files whose paths match a pattern. The caller must call await.
func (r *run) planCut(m *cluster.Member, during, pattern string, most int) *powerCut {
	return r.planCutAfter(m, during, "", pattern, most)
}

// planCutAfter is like planCut, but counts only from the first sync of a path that matches first.
func (r *run) planCutAfter(m *cluster.Member, during, first, pattern string, most int) *powerCut {
	left, begins, counts, begun := 1+r.rng.IntN(most), regexp.MustCompile(first), regexp.MustCompile(pattern), false
	r.note("%s will lose its power during %s, at sync %d of %q", m.Name, during, left, pattern)
	cut := &powerCut{r: r, m: m, during: during, ended: make(chan struct{})}
	close(cut.ended)
	cut.failed = m.CutPowerAt(r.rng.Uint64(), func(path string) bool {
		if begun = begun || begins.MatchString(path); begun && counts.MatchString(path) {
			left--
		}
		return left == 0
	})
	return cut
}

// meanwhile starts the work that the cut is meant to interrupt.
func (c *powerCut) meanwhile(work func()) {
	c.ended, c.work = make(chan struct{}), true
	go func() {
		defer close(c.ended)
		work()
	}()
}

func (c *powerCut) happened() bool { return closed(c.failed) }

// await waits until the power has failed, the work has ended, or ctx ends. Then the member is off in any case.
func (c *powerCut) await(ctx context.Context) {
	var ended <-chan struct{}
	if c.work {
		ended = c.ended
	}
	select {
	case <-c.failed:
	case <-ended:
	case <-ctx.Done():
	}
	c.r.note("%s loses its power; during that sync: %v", c.m.Name, c.happened())
	if c.happened() {
		c.r.reached.note(cutDuring(c.during).sign)
	}
	c.r.kill(c.m)
}
