package cluster

import (
	"context"
	"slices"

	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/server/config"
)

// AddMember adds a new member, either a voter or a learner, and returns once it serves clients. It retries while the
// cluster refuses the change because its members have not been connected for long enough.
func (c *Cluster) AddMember(learner bool) *Member {
	c.t.Helper()
	m := c.newMember(config.ClusterExisting)
	m.learner = learner
	c.change("adding a member", func(o fleet.Operator, ctx context.Context) error {
		_, err := o.Add(ctx, m.Name, m.PeerURL(), learner)
		return err
	})
	c.join(m)
	m.start()
	m.WaitReady()
	return m
}

func (c *Cluster) join(m *Member) {
	c.setMembers(append(c.members, m))
	m.initial = c.initialCluster()
}

// Prepare creates a member, but leaves it to the test to add this member to the cluster: add PeerURL with a client,
// then start the member with Restart. Most tests use AddMember, which does all of this.
func (c *Cluster) Prepare() *Member {
	m := c.newMember(config.ClusterExisting)
	c.join(m)
	return m
}

// Forget drops a member that the test itself has removed from the cluster. If the member is running, Forget waits until
// it stops on its own. Most tests use RemoveMember, which does all of this.
func (c *Cluster) Forget(m *Member) {
	c.t.Helper()
	c.drop(m)
	m.excuseTask()
	if m.Running() {
		c.Wait(m.Name+" to stop after its removal", m.machine.Ended)
		m.core.CloseClient()
		_ = m.machine.Stop() // it has already ended; a program of Run remains, so that Ended has its error
	}
}

// Refresh updates the list of members after the cluster has changed its members by itself, as the policy with the wanted
// number of voters allows. It drops the members that were removed, like Forget.
func (c *Cluster) Refresh() {
	c.t.Helper()
	ctx, cancel := c.context()
	defer cancel()
	list, err := c.Client().MemberList(ctx)
	if err != nil {
		c.t.Fatalf("cluster: listing the members: %v", err)
	}
	for _, m := range c.Members() {
		if entry := m.core.In(list); entry == nil {
			c.Forget(m)
		} else {
			m.learner = entry.IsLearner
		}
	}
}

func (c *Cluster) drop(m *Member) {
	c.setMembers(slices.DeleteFunc(c.members, func(other *Member) bool { return other == m }))
}

// Promote makes a learner a voter, once it has caught up.
func (m *Member) Promote() {
	c := m.cluster
	c.t.Helper()
	m.mustRun("Promote")
	c.change("promoting "+m.Name, func(o fleet.Operator, ctx context.Context) error { return o.Promote(ctx, m.core) })
	m.learner = false
	c.WaitApplied()
}

// RemoveMember removes a member, running or stopped, from the cluster and waits until it has stopped. The method
// Members no longer returns it. Its files stay on the disk.
func (c *Cluster) RemoveMember(m *Member) {
	c.t.Helper()
	if len(c.members) == 1 {
		c.t.Fatalf("cluster: RemoveMember of %s: it is the only member", m.Name)
	}
	c.change("removing "+m.Name, func(o fleet.Operator, ctx context.Context) error { return o.Remove(ctx, m.core) })
	// Do not drop the member earlier: it may be the leader, which has to execute the change.
	c.drop(m)
	c.Forget(m)
}

// MoveLeader transfers leadership to a member and waits until all running members follow it.
func (c *Cluster) MoveLeader(to *Member) {
	c.t.Helper()
	id := to.mustRun("MoveLeader").ID()
	c.operate("MoveLeader", func(o fleet.Operator, ctx context.Context) error { _, err := o.Lead(ctx, to.core); return err })
	c.Wait("all to follow "+to.Name, func() bool {
		return !slices.ContainsFunc(c.reachable(), func(m *Member) bool { return m.Server().Leader() != id })
	})
}
