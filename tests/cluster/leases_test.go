package cluster_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A leader is cut off, and clients renew their leases with its successor. The old leader does not see the renewals, and
// tries to revoke the leases. These attempts must not enter the successor's log.
func TestDeposedLeaderRevokesNothing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		old := c.Leader()
		var leases []clientv3.LeaseID
		for i := range 100 {
			granted, err := old.Client().Grant(ctx, 2)
			must(t, err)
			leases = append(leases, granted.ID)
			if _, err := old.Client().Put(ctx, fmt.Sprint("k", i), "v", clientv3.WithLease(granted.ID)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(1200 * time.Millisecond)
		c.Partition(old)
		next := c.NewLeader(old)
		renew := func(when string) {
			for i, id := range leases {
				if _, err := next.Client().KeepAliveOnce(ctx, id); err != nil {
					t.Fatalf("lease %d, %s: %v", i, when, err)
				}
			}
		}
		renew("with the successor")
		time.Sleep(time.Second)
		renew("a second later")
		c.Heal()
		time.Sleep(500 * time.Millisecond)
		renew("after the old leader has reconnected")
	})
}

// The leader is removed from the cluster. Until the next leader is elected, lease requests to the other members wait.
func TestLeasesWhileTheLeaderIsRemoved(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		granted, err := c.Client().Grant(ctx, 60)
		must(t, err)
		time.Sleep(6 * time.Second) // --strict-reconfig-check requires that peers have been connected for 5 s
		leader := c.Leader()
		var calls sync.WaitGroup
		var removed atomic.Bool
		for _, m := range c.Members() {
			if m == leader {
				continue
			}
			client := m.Client()
			calls.Go(func() {
				for after := 0; after < 100; time.Sleep(10 * time.Millisecond) {
					if removed.Load() {
						after++
					}
					if _, err := client.KeepAliveOnce(ctx, granted.ID); err != nil {
						t.Errorf("renewing the lease through %s: %v", m.Name, err)
						return
					}
					if _, err := client.TimeToLive(ctx, granted.ID); err != nil {
						t.Errorf("the remaining time of the lease through %s: %v", m.Name, err)
						return
					}
				}
			})
		}
		c.RemoveMember(leader)
		removed.Store(true)
		calls.Wait()
	})
}

// The leader and the follower that has forwarded a call are a majority of three, so the leader asks nobody else.
func TestForwardedTimeToLiveTakesOneExchange(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		leader, follower := c.Leader(), c.Follower()
		granted, err := follower.Client().Grant(ctx, 60)
		must(t, err)
		const delay = 20 * time.Millisecond
		for _, m := range c.Members() {
			if m != leader {
				c.SlowLink(leader, m, delay, 0)
			}
		}
		time.Sleep(time.Second)
		start := time.Now()
		resp, err := follower.Client().TimeToLive(ctx, granted.ID)
		if took := time.Since(start); err != nil || resp.GrantedTTL != 60 || took >= 3*delay {
			t.Errorf("%v, %v after %v; a message takes %v", resp, err, took, delay)
		}
	})
}

// A minority must not report the time of a lease, even if it contains the leader. The others may have revoked it.
func TestMinorityReportsNoTimeToLive(t *testing.T) {
	for _, members := range []int{3, 5} {
		test := func(t *testing.T) {
			c := cluster.Start(t, cluster.Members(members))
			minority := []*cluster.Member{c.Leader(), c.Follower()}[:members/2]
			client := minority[len(minority)-1].Client()
			granted, err := client.Grant(ctx, 60)
			must(t, err)
			c.WaitApplied()
			c.Partition(minority...)
			soon, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
			defer cancel()
			if resp, err := client.TimeToLive(soon, granted.ID); err == nil {
				t.Errorf("the minority has answered: %v", resp)
			}
			c.Heal()
		}
		t.Run(fmt.Sprint("of ", members), func(t *testing.T) { virtual.Test(t, test) })
	}
}

// With the default heartbeat interval, the minimum TTL of a lease is 2 s, and such a lease expires on time.
func TestShortLease(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		granted, err := c.Client().Grant(ctx, 1)
		if err != nil || granted.TTL != 2 {
			t.Fatalf("a lease of %v, %v", granted, err)
		}
		if _, err := c.Client().Put(ctx, "k", "v", clientv3.WithLease(granted.ID)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if _, there := c.Get("k"); there {
			t.Error("the key still exists after 5 s")
		}
	})
}

// The process of the leader is paused, and another leader is elected. Afterwards, the old one must not promise the full TTL to
// clients, because the lease will expire earlier.
func TestPausedLeaderRenewsNothing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var paused [3]atomic.Bool // by the number of the member
		started := 0
		c := cluster.Start(t, cluster.Members(1), cluster.Ticker(func(interval time.Duration) (<-chan time.Time, func()) {
			ticker, ticks, stopped, paused := time.NewTicker(interval), make(chan time.Time), make(chan struct{}), &paused[started]
			started++
			go func() {
				for {
					select {
					case now := <-ticker.C:
						if !paused.Load() {
							select {
							case ticks <- now:
							case <-stopped:
							}
						}
					case <-stopped:
						return
					}
				}
			}()
			return ticks, func() { ticker.Stop(); close(stopped) }
		}))
		c.AddMember(false)
		c.AddMember(false)
		granted, err := c.Client().Grant(ctx, 60)
		must(t, err)
		old := c.Leader()
		number := slices.Index(c.Members(), old)
		paused[number].Store(true)
		c.Partition(old)
		c.NewLeader(old)
		time.Sleep(10 * time.Second)
		once, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if resp, err := old.Client().KeepAliveOnce(once, granted.ID); err == nil {
			t.Errorf("the old leader renewed the lease: %v", resp)
		}
		paused[number].Store(false)
		c.Heal()
		if resp, err := old.Client().KeepAliveOnce(ctx, granted.ID); err != nil || resp.TTL != 60 {
			t.Errorf("after the old leader has reconnected: %v, %v", resp, err)
		}
	})
}
