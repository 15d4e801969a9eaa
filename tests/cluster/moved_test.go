package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// move changes the address of a member in the member list and restarts the member with that address.
func move(t *testing.T, c *cluster.Cluster, m *cluster.Member, host string) {
	t.Helper()
	if _, err := c.Client().MemberUpdate(ctx, m.Server().ID(), []string{"http://" + host + ":2380"}); err != nil {
		t.Fatal(err)
	}
	m.Stop()
	m.Host = host
	m.Restart()
}

func TestMemberReturnsAfterLeaderHasMoved(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		away, moved := c.Member(0), c.Member(1)
		c.MoveLeader(c.Member(2))
		away.Kill()
		move(t, c, moved, "127.0.9.1")
		c.MoveLeader(moved)
		c.Put("k", "v")
		away.Restart()
		c.WaitApplied()
		// Change the address of one member while another one is down, and then run only these two. They must form a
		// majority. The moved member connects to the other one, which thereby learns the new address.
		away.Kill()
		move(t, c, moved, "127.0.9.2")
		moved.Kill()
		c.Member(2).Kill()
		away.Launch()
		moved.Launch()
		away.WaitReady()
		moved.WaitReady()
		c.Put("k", "w")
		c.Member(2).Restart()
	})
}

// A single member can start at a new address, although no other member could update the member list for it. Members
// that are added later must be able to reach it.
func TestLoneMemberMoves(t *testing.T) {
	for name, test := range map[string]struct {
		members int
		forced  bool
	}{"alone": {1, false}, "alone and forced": {1, true}, "forced to be alone": {2, true}} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.Members(test.members))
				m := c.Member(0)
				c.Put("k", "v")
				if test.members == 1 {
					m.Kill() // unlike Stop, leaves log entries after the commit index that is stored on the disk
				} else {
					c.WaitApplied()
					other := c.Member(1)
					other.Kill()
					c.Forget(other)
					m.Stop()
				}
				m.Host = "127.0.9.1"
				m.Reconfigure(func(c *config.Config) { c.ForceNewCluster = test.forced })
				m.Restart()
				if v, _ := c.Get("k"); v != "v" {
					t.Errorf("k is %q after the move", v)
				}
				list, err := m.Client().MemberList(ctx)
				if err != nil || len(list.Members) != 1 || list.Members[0].PeerURLs[0] != m.PeerURL() || list.Members[0].Name != m.Name {
					t.Errorf("members %v, %v; want one at %s", list, err, m.PeerURL())
				}
				c.AddMember(false)
				c.Put("k", "w")
			})
		})
	}
}

func TestMemberUpdateBeforeRestart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(2))
		follower := c.Follower()
		start := time.Now()
		if _, err := c.Leader().Client().MemberUpdate(ctx, follower.Server().ID(), []string{"http://127.0.9.1:2380"}); err != nil {
			t.Fatal(err)
		}
		// The leader needs the follower to commit this write, and the follower still uses its old address.
		c.Put("k", "v")
		if took := time.Since(start); took > 100*time.Millisecond {
			t.Errorf("update and write took %v", took)
		}
		move(t, c, follower, "127.0.9.1")
		c.Put("k", "w")
	})
}

// All members change their addresses at once. They must find each other first, because only a majority can update the
// member list.
func TestAllMembersMoveAtOnce(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		c.Put("k", "v")
		time.Sleep(time.Minute)
		var initial []config.InitialMember
		for i, m := range c.Members() {
			m.Stop()
			m.Host = fmt.Sprintf("127.0.9.%d", i+1)
			initial = append(initial, config.InitialMember{Name: m.Name, PeerURLs: []string{m.PeerURL()}})
		}
		for _, m := range c.Members() {
			m.Reconfigure(func(c *config.Config) { c.InitialCluster = initial })
			m.Launch()
		}
		for _, m := range c.Members() {
			m.WaitReady()
		}
		if v, _ := c.Get("k"); v != "v" {
			t.Errorf("k is %q after the move", v)
		}
		for _, m := range c.Members() {
			if _, err := c.Client().MemberUpdate(ctx, m.Server().ID(), []string{m.PeerURL()}); err != nil {
				t.Fatal(err)
			}
		}
		c.Put("k", "w")
	})
}
