package cluster_test

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A cluster serves clients before the first tick of raft, however long its first member has waited for the others.
func TestStartNeedsNoElectionTimeout(t *testing.T) {
	const heartbeat = time.Second
	virtual.Test(t, func(t *testing.T) {
		start := time.Now()
		c := cluster.Start(t, cluster.Heartbeat(heartbeat))
		quickly := func(what string, members ...*cluster.Member) {
			for _, m := range members {
				m.WaitReady()
			}
			if took := time.Since(start); took > heartbeat/10 {
				t.Errorf("%s took %v", what, took)
			}
		}
		quickly("the first start")
		for first := range 3 {
			c.Put("k", "v")
			c.WaitApplied()
			for _, m := range c.Members() {
				m.Kill()
			}
			a, b, last := c.Members()[first], c.Members()[(first+1)%3], c.Members()[(first+2)%3]
			a.Launch()
			time.Sleep(time.Minute + heartbeat/3) // its attempts to connect become rare
			start = time.Now()
			b.Launch()
			last.Launch()
			quickly("the start of the last two members", a, b, last)

			lead, follower := c.Leader(), c.Follower()
			follower.Kill()
			time.Sleep(time.Minute + heartbeat/3)
			term := termOf(t, lead)
			start = time.Now()
			follower.Launch()
			quickly("the return of a member", follower)
			if termOf(t, lead) != term {
				t.Error("the return of a member has caused an election")
			}
		}
	})
}

func TestStartLikeEtcdWaitsForTicks(t *testing.T) {
	const heartbeat = time.Second
	virtual.Test(t, func(t *testing.T) {
		start := time.Now()
		cluster.Start(t, cluster.Heartbeat(heartbeat), cluster.LikeEtcd())
		if took := time.Since(start); took < 2*heartbeat {
			t.Errorf("the start took only %v", took)
		}
	})
}

func termOf(t *testing.T, m *cluster.Member) uint64 {
	t.Helper()
	got, err := m.Client().Get(ctx, "k")
	if err != nil {
		t.Fatal(err)
	}
	return got.Header.RaftTerm
}
