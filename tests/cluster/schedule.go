package cluster

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
)

// Upkeep changes the flags for automatic maintenance on all members.
func Upkeep(change func(*config.Upkeep)) Option {
	return Configure(func(c *config.Config) { change(&c.Upkeep) })
}

// DefragRule enables automatic defragmentation by the given rule. A member is defragmented at most once an hour.
func DefragRule(rule string) Option {
	return Upkeep(func(u *config.Upkeep) { u.Defrag, u.DefragRule = true, rule })
}

// Maintenance returns the schedule of maintenance as this member has applied it. The result is shared and must not be
// modified.
func (m *Member) Maintenance() *schedulepb.State {
	m.cluster.t.Helper()
	return m.mustRun("Maintenance").Maintenance()
}

// OpenTask returns the open maintenance task as this member has applied it, or nil if there is none.
func (m *Member) OpenTask() *schedulepb.Task {
	m.cluster.t.Helper()
	return m.Maintenance().Open
}

// UpkeepClient returns a client that controls maintenance through this member.
func (m *Member) UpkeepClient() upkeeppb.UpkeepClient {
	m.cluster.t.Helper()
	return upkeeppb.NewUpkeepClient(m.Client().ActiveConnection())
}

// Events returns the maintenance events after the given sequence number. It asks all running members and returns the
// longest answer.
func (c *Cluster) Events(after uint64) []*schedulepb.Event {
	c.t.Helper()
	c.mustReachOne("Events")
	var newest []*schedulepb.Event
	for _, m := range c.reachable() {
		if events := m.Server().MaintenanceEvents(after); len(events) > len(newest) {
			newest = events
		}
	}
	return newest
}

// EventLines formats events for comparison in a test. Each line has the type of the event, the kind of task, the
// member, the result and the reason.
func (c *Cluster) EventLines(events []*schedulepb.Event) string {
	var b strings.Builder
	for _, e := range events {
		fmt.Fprintf(&b, "%s", strings.ToLower(e.Type.String()))
		if e.Kind != schedulepb.Kind_ANY {
			fmt.Fprintf(&b, " %s", strings.ToLower(e.Kind.String()))
		}
		if e.Member != 0 {
			name := fmt.Sprintf("%x", e.Member)
			if m := c.byID(e.Member); m != nil {
				name = m.Name
			}
			fmt.Fprintf(&b, " %s", name)
		}
		if e.Outcome != nil {
			fmt.Fprintf(&b, " %s", strings.ToLower(e.Outcome.Result.String()))
		}
		if e.Reason != "" {
			fmt.Fprintf(&b, ": %s", e.Reason)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// RunMaintenance starts a maintenance run and waits until it ends. The test fails if the run does not succeed.
func (c *Cluster) RunMaintenance(r *upkeeppb.RunRequest) *schedulepb.Run {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()
	m := c.Leader()
	opened, err := m.UpkeepClient().Run(ctx, r)
	if err != nil {
		c.t.Fatalf("cluster: maintenance: %v", err)
	}
	var run *schedulepb.Run
	c.WaitFor(time.Hour, fmt.Sprintf("run %d", opened.Run), func() bool {
		for _, r := range m.Maintenance().Runs {
			if r.Id == opened.Run && r.State != schedulepb.Run_OPEN {
				run = r
			}
		}
		return run != nil
	})
	if run.State != schedulepb.Run_SUCCEEDED {
		c.t.Fatalf("cluster: maintenance: %s", run.Message)
	}
	return run
}

// checkMaintenance checks the maintenance events of each member: no task may begin before the previous one has ended.
// It also reports the overlaps that workBegins has recorded.
func (c *Cluster) checkMaintenance() {
	c.t.Helper()
	for _, m := range c.running() {
		var open *schedulepb.Event
		for _, e := range m.Server().MaintenanceEvents(0) {
			switch e.Type {
			case schedulepb.Event_BEGUN:
				if open != nil {
					c.t.Errorf("cluster: the events of %s have task %d begin on %x while task %d was open on %x:\n%s",
						m.Name, e.Task, e.Member, open.Task, open.Member, c.EventLines(m.Server().MaintenanceEvents(0)))
				}
				open = e
			case schedulepb.Event_ENDED:
				open = nil
			}
		}
	}
	c.atWork.Lock()
	defer c.atWork.Unlock()
	for _, problem := range c.atWork.problems {
		c.t.Errorf("cluster: %s", problem)
	}
}

// workBegins is called when a member starts to execute a task, from that member's own goroutine. It records a problem
// if another member is executing a task at the same time, even if the maintenance events in the log show no overlap.
func (c *Cluster) workBegins(m *Member, kind string) {
	c.atWork.Lock()
	defer c.atWork.Unlock()
	for other, what := range c.atWork.busy {
		if other != m {
			c.atWork.problems = append(c.atWork.problems,
				fmt.Sprintf("%s began %s while %s was executing %s", m.Name, kind, other.Name, what))
		}
	}
	c.atWork.busy[m] = kind
}

// AtWork reports whether the member is executing a task of the maintenance schedule now, of any kind.
func (m *Member) AtWork() bool {
	work := &m.cluster.atWork
	work.Lock()
	defer work.Unlock()
	_, busy := work.busy[m]
	return busy
}

func (c *Cluster) workEnds(m *Member) {
	c.atWork.Lock()
	defer c.atWork.Unlock()
	delete(c.atWork.busy, m)
}
