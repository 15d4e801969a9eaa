package cluster

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// pollInterval is the interval at which a wait first checks its condition, even if nothing has happened on any member. A
// condition may also depend on something outside the members.
const pollInterval = 50 * time.Millisecond

// events wakes the goroutines that wait for a change on any member.
type events struct {
	mu      sync.Mutex
	changed chan struct{} // closed, and replaced by a new channel, on the next change
	waiting bool          // set while a goroutine waits for the next change
}

func (e *events) init() { e.changed = make(chan struct{}) }

// happened reports a change. Members call it on their hot paths, so it does almost nothing unless a goroutine waits.
func (e *events) happened() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.waiting {
		close(e.changed)
		e.changed, e.waiting = make(chan struct{}), false
	}
}

func (e *events) next() <-chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.waiting = true
	return e.changed
}

// Wait blocks until condition returns true. It checks the condition at short intervals, and whenever a member applies
// or commits something or sees a new leader.
//
// In virtual time, Wait returns only after all work that takes no virtual time has finished. For example, if the
// condition has seen the key that a client put, the client has also received its response.
//
// If the condition does not hold after 30 s, or a minute of virtual time, the test fails. If nothing else happens in a
// bubble, virtual time advances at once, so even this timeout takes no real time. goal completes the phrase "waiting
// for" in the failure message.
func (c *Cluster) Wait(goal string, condition func() bool) {
	c.t.Helper()
	c.WaitFor(c.options.patience, goal, condition)
}

// WaitFor is like Wait, but has the given timeout.
func (c *Cluster) WaitFor(patience time.Duration, goal string, condition func() bool) {
	c.t.Helper()
	if !c.eventually(patience, condition) {
		c.t.Fatalf("cluster: timed out after %v waiting for %s\n%s", patience, goal, c.describe())
	}
	c.settle()
}

func (c *Cluster) eventually(patience time.Duration, condition func() bool) bool {
	c.t.Helper()
	c.mustBeInBubble()
	deadline := time.NewTimer(patience)
	defer deadline.Stop()
	look := time.NewTimer(pollInterval)
	defer look.Stop()
	for start := time.Now(); ; {
		changed := c.events.next()
		if condition() {
			return true
		}
		select {
		case <-changed:
		case <-look.C:
			// A condition may call a member. During a wait of minutes, this would cost more than everything that the members do.
			look.Reset(min(max(pollInterval, time.Since(start)/100), 20*pollInterval))
		case <-deadline.C:
			return condition()
		}
	}
}

// settle waits until all work that takes no virtual time has finished. Outside of a bubble it does nothing.
func (c *Cluster) settle() {
	if c.virtual {
		time.Sleep(time.Nanosecond) // returns once no other goroutine can run
	}
}

// describe returns one line about the state of each member.
func (c *Cluster) describe() string {
	var b strings.Builder
	for _, m := range c.members {
		if m.machine.Ended() {
			fmt.Fprintf(&b, "  %s has stopped unexpectedly: %v\n", m.Name, m.Server().Err())
			continue
		}
		c.describeMember(&b, m, c.members)
	}
	return b.String()
}

// report returns one line about the state of each member, and the last log lines of each. Unlike describe, it can be
// called from outside of the bubble while the test is running. It must therefore not use the channels of the bubble,
// and cannot tell whether a member has stopped on its own.
func (c *Cluster) report() string {
	var b strings.Builder
	members := *c.listed.Load()
	for _, m := range members {
		c.describeMember(&b, m, members)
	}
	for _, m := range members {
		b.WriteString(m.log.describe(m.Name))
	}
	return b.String()
}

// newestRevision returns the highest revision of any running member. It can be called from outside of the bubble.
func (c *Cluster) newestRevision() (newest int64) {
	for _, m := range *c.listed.Load() {
		if s := m.Server(); s != nil {
			newest = max(newest, s.Revision())
		}
	}
	return newest
}

func (c *Cluster) describeMember(b *strings.Builder, m *Member, members []*Member) {
	s := m.Server()
	if s == nil {
		fmt.Fprintf(b, "  %s is stopped\n", m.Name)
		return
	}
	leader := "none"
	if lead := memberByID(members, s.Leader()); lead != nil {
		leader = lead.Name
	}
	state := "is running"
	if m.machine.Paused() {
		state = "is paused"
	}
	fmt.Fprintf(b, "  %s %s with leader %s%s: applied index %d, revision %d, compacted %d, %s\n", m.Name, state, leader,
		c.describeCuts(m, members), s.Applied(), s.Revision(), s.CompactRevision(), describeAlarms(s.Alarms(), members))
}

func (c *Cluster) byID(id uint64) *Member { return memberByID(c.members, id) }

func memberByID(members []*Member, id uint64) *Member {
	for _, m := range members {
		if s := m.Server(); s != nil && s.ID() == id {
			return m
		}
	}
	return nil
}

// reachable returns the members that are running and not paused.
func (c *Cluster) reachable() []*Member {
	return slices.DeleteFunc(c.running(), func(m *Member) bool { return m.machine.Paused() })
}

// mustReachOne fails the test if no member can be asked. Any statement about all running members would then be true.
func (c *Cluster) mustReachOne(verb string) {
	c.t.Helper()
	if len(c.reachable()) == 0 {
		c.t.Fatalf("cluster: %s: every member is stopped or paused; Restart or Resume one first", verb)
	}
}

// mustHaveQuorum fails the test if too few voters are running for a majority. The caller would otherwise wait in vain
// until the timeout.
func (c *Cluster) mustHaveQuorum(what string) {
	c.t.Helper()
	voters, up := 0, 0
	for _, m := range c.members {
		if m.learner {
			continue
		}
		voters++
		if m.Running() && !m.machine.Paused() {
			up++
		}
	}
	if up < voters/2+1 {
		c.t.Fatalf("cluster: waiting for %s would never end: %d of %d voters are running, %d are needed; Restart or Resume some first\n%s",
			what, up, voters, voters/2+1, c.describe())
	}
}

// Leader waits until all running members agree on a leader that is itself running, and returns it.
func (c *Cluster) Leader() *Member {
	c.t.Helper()
	c.mustHaveQuorum("a leader")
	var leader *Member
	c.Wait("a leader that all running members agree on", func() bool {
		leader = nil
		for i, m := range c.reachable() {
			lead := c.byID(m.Server().Leader())
			if lead == nil || lead.machine.Paused() || i > 0 && lead != leader {
				return false
			}
			leader = lead
		}
		return leader != nil
	})
	return leader
}

// Follower returns a running voter that is not the leader.
func (c *Cluster) Follower() *Member {
	c.t.Helper()
	leader := c.Leader()
	for _, m := range c.reachable() {
		if m != leader && !m.learner {
			return m
		}
	}
	c.t.Fatalf("cluster: there is no follower\n%s", c.describe())
	return nil
}

// NewLeader waits until another member has replaced the old leader, and returns the new leader. It does not ask the old
// leader, which may be cut off.
func (c *Cluster) NewLeader(old *Member) *Member {
	c.t.Helper()
	var leader *Member
	c.Wait("a leader other than "+old.Name, func() bool {
		for _, m := range c.reachable() {
			if m != old && m.Server().Leader() == m.Server().ID() {
				leader = m
				return true
			}
		}
		return false
	})
	return leader
}

// WaitApplied waits until every running member has applied all entries that any of them had applied when WaitApplied
// was called.
func (c *Cluster) WaitApplied() {
	c.t.Helper()
	c.mustHaveQuorum("members to apply the same")
	var farthest uint64
	for _, m := range c.running() {
		farthest = max(farthest, m.Server().Applied())
	}
	c.Wait(fmt.Sprintf("all members to apply the log up to %d", farthest), func() bool {
		return !slices.ContainsFunc(c.reachable(), func(m *Member) bool { return m.Server().Applied() < farthest })
	})
}

// WaitRevision waits until every running member has applied revision rev.
func (c *Cluster) WaitRevision(rev int64) {
	c.t.Helper()
	c.mustReachOne("WaitRevision")
	c.Wait(fmt.Sprintf("revision %d on all members", rev), func() bool {
		return !slices.ContainsFunc(c.reachable(), func(m *Member) bool { return m.Server().Revision() < rev })
	})
}
