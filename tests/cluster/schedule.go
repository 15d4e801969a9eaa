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

// checkMaintenance checks that no task has begun before the previous one has ended.
func (c *Cluster) checkMaintenance() {
	c.t.Helper()
	for _, m := range c.running() {
		c.audit.CheckEvents(m.Name, m.Server().MaintenanceEvents(0))
	}
	if err := c.audit.Err(); err != nil {
		c.t.Errorf("cluster: %v", err)
	}
}

// AtWork reports whether the member is executing a task of the maintenance schedule now, of any kind.
func (m *Member) AtWork() bool { return m.cluster.audit.AtWork(m.Name) }
