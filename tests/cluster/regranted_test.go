package cluster_test

import (
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// chosenID is the ID of a lease that its owner grants more than once.
const chosenID = 7

func grantChosen(m *cluster.Member, ttlSeconds int64) error {
	grant := &pb.LeaseGrantRequest{ID: chosenID, TTL: ttlSeconds}
	_, err := pb.NewLeaseClient(m.Client().ActiveConnection()).LeaseGrant(ctx, grant)
	return err
}

// revokeChosen revokes the lease once. The method Revoke of etcd's client would repeat the call after a timeout.
func revokeChosen(m *cluster.Member) error {
	_, err := pb.NewLeaseClient(m.Client().ActiveConnection()).LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: chosenID})
	return err
}

// mustLast fails the test unless the lease has at least the given time left.
func mustLast(t *testing.T, m *cluster.Member, seconds int64) {
	t.Helper()
	left, err := m.Client().TimeToLive(ctx, chosenID)
	must(t, err)
	if left.TTL < seconds {
		t.Errorf("the second lease has %d s left, want at least %d s", left.TTL, seconds)
	}
}

// The log of the leader is slow, so the leader still has a lease that has ended, and finds it expired. Meanwhile, its
// owner grants the same ID again.
func TestExpiryLeavesTheNextLeaseAlone(t *testing.T) {
	for name, replace := range map[string]func(t *testing.T, c *cluster.Cluster){
		"the revocation is repeated": func(t *testing.T, c *cluster.Cluster) {
			time.Sleep(4500 * time.Millisecond)
			must(t, grantChosen(c.Follower(), 120))
		},
		"the owner revokes through a follower": func(t *testing.T, c *cluster.Cluster) {
			must(t, revokeChosen(c.Follower()))
			must(t, grantChosen(c.Follower(), 120))
		},
		"the owner revokes through the leader": func(t *testing.T, c *cluster.Cluster) {
			// The put occupies the disk, so all later commands wait for the same entry. The calls may time out.
			leader := c.Leader()
			var calls sync.WaitGroup
			defer calls.Wait()
			for _, call := range []func(){
				func() { _, _ = leader.Client().Put(ctx, "k", "v") },
				func() { _ = revokeChosen(leader) },
				func() { _ = grantChosen(leader, 120) },
			} {
				calls.Go(call)
				time.Sleep(100 * time.Millisecond)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t)
				leader := c.Leader()
				must(t, grantChosen(leader, 4))
				leader.SlowDisk(6 * time.Second)
				replace(t, c)
				time.Sleep(8 * time.Second)
				leader.SlowDisk(0)
				time.Sleep(15 * time.Second)
				mustLast(t, leader, 60)
			})
		})
	}
}

// A checkpoint is due while the slow leader has not applied the end of the lease. The next leader must not take this
// remaining time for that of the next lease with the same ID. Other leases still get their checkpoints.
func TestCheckpointLeavesTheNextLeaseAlone(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(time.Second),
			cluster.Configure(func(c *config.Config) { c.Gates.LeaseCheckpoint = true }))
		must(t, grantChosen(c.Leader(), 400))
		other, err := c.Client().Grant(ctx, 400)
		must(t, err)
		first := c.Leader()
		first.Stop() // the next leader schedules both checkpoints for the same moment
		leader := c.NewLeader(first)
		first.Restart()
		left, err := leader.Client().TimeToLive(ctx, other.ID)
		must(t, err)
		time.Sleep(time.Duration(left.TTL-410+298) * time.Second) // leases get an election timeout of 10 s on top

		leader.SlowDisk(6 * time.Second)
		must(t, revokeChosen(first))
		must(t, grantChosen(first, 3600))
		time.Sleep(5 * time.Second)
		leader.SlowDisk(0)
		time.Sleep(15 * time.Second)
		leader.Stop()
		next := c.NewLeader(leader)
		mustLast(t, next, 3500)
		if left, err := next.Client().TimeToLive(ctx, other.ID); err != nil || left.TTL > 150 {
			t.Errorf("the other lease has no checkpoint: %+v, %v", left, err)
		}
	})
}
