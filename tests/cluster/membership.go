package cluster

import (
	"errors"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/server/config"
)

// AddMember adds a new member, either a voter or a learner, and returns once it serves clients. It retries while the
// cluster refuses the change because its members have not been connected for long enough.
func (c *Cluster) AddMember(learner bool) *Member {
	c.t.Helper()
	m := c.newMember(config.ClusterExisting)
	m.learner = learner
	c.change("adding a member", func(client *clientv3.Client) error {
		add := client.MemberAdd
		if learner {
			add = client.MemberAddAsLearner
		}
		ctx, cancel := c.context()
		defer cancel()
		_, err := add(ctx, []string{m.PeerURL()})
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
	if m.Running() {
		c.Wait(m.Name+" to stop after its removal", m.machine.Ended)
		_ = m.stop() // it has already ended, because it was removed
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
		at := slices.IndexFunc(list.Members, func(known *pb.Member) bool { return slices.Equal(known.PeerURLs, []string{m.PeerURL()}) })
		if at < 0 {
			c.Forget(m)
		} else {
			m.learner = list.Members[at].IsLearner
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
	id := m.mustRun("Promote").ID()
	c.change("promoting "+m.Name, func(client *clientv3.Client) error {
		ctx, cancel := c.context()
		defer cancel()
		_, err := client.MemberPromote(ctx, id)
		return err
	})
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
	var id uint64
	c.change("removing "+m.Name, func(client *clientv3.Client) error {
		ctx, cancel := c.context()
		defer cancel()
		if id == 0 {
			list, err := client.MemberList(ctx)
			if err != nil {
				return err
			}
			for _, known := range list.Members {
				if slices.Equal(known.PeerURLs, []string{m.PeerURL()}) {
					id = known.ID
				}
			}
		}
		_, err := client.MemberRemove(ctx, id)
		return err
	})
	// Do not drop the member earlier: it may be the leader, which has to execute the change.
	c.drop(m)
	c.Forget(m)
}

// change runs a membership change, and retries it while the cluster is not ready for one.
func (c *Cluster) change(what string, do func(*clientv3.Client) error) {
	c.t.Helper()
	c.mustHaveQuorum(what)
	client := c.Leader().Client()
	var last error
	c.eventually(c.options.patience, func() bool {
		last = do(client)
		return !errors.Is(last, rpctypes.ErrUnhealthy) && !errors.Is(last, rpctypes.ErrMemberLearnerNotReady)
	})
	if last != nil {
		c.t.Fatalf("cluster: %s: %v\n%s", what, last, c.describe())
	}
}

// MoveLeader transfers leadership to a member and waits until all running members follow it.
func (c *Cluster) MoveLeader(to *Member) {
	c.t.Helper()
	id := to.mustRun("MoveLeader").ID()
	leader := c.Leader()
	if leader == to {
		return
	}
	ctx, cancel := c.context()
	defer cancel()
	if _, err := leader.Client().MoveLeader(ctx, id); err != nil {
		c.t.Fatalf("cluster: moving leadership from %s to %s: %v", leader.Name, to.Name, err)
	}
	c.Wait("all to follow "+to.Name, func() bool {
		return !slices.ContainsFunc(c.reachable(), func(m *Member) bool { return m.Server().Leader() != id })
	})
}
