package simulation

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The wall clock of a cluster may jump: a machine starts with a wrong clock, or a new leader's clock differs by hours.
// Members share two kinds of data that depend on the wall clock: the times of revisions, and the samples for the
// retention of history. Leases and elections use the monotonic clock.
//
// Each bubble starts in the year 2000. If a cluster continues in a second bubble, its clock therefore jumps back. It
// jumps forward if the second bubble first lets more time pass than the first one took.
func TestWallClockJumps(t *testing.T) {
	for _, jump := range []time.Duration{-5 * time.Hour, -20 * time.Minute, 20 * time.Minute, 100 * time.Hour} {
		t.Run(fmt.Sprint(jump), func(t *testing.T) {
			dirs := make([]string, 3)
			for i := range dirs {
				dirs[i] = filepath.Join(t.TempDir(), "data")
			}
			const before = 2 * time.Hour // time that the cluster runs before the jump
			start := max(0, -jump-before)
			var old int64
			var lease clientv3.LeaseID
			virtual.Test(t, func(t *testing.T) {
				time.Sleep(start)
				c := clockCluster(t, dirs)
				for range int(before / (10 * time.Minute)) {
					time.Sleep(10 * time.Minute)
					old = c.Put("clock", time.Now().String())
				}
				granted, err := c.Client().Grant(context.Background(), 3600)
				if err != nil {
					t.Fatal(err)
				}
				lease = granted.ID
				if _, err := c.Client().Put(context.Background(), "leased", "v", clientv3.WithLease(lease)); err != nil {
					t.Fatal(err)
				}
			})
			virtual.Test(t, func(t *testing.T) {
				time.Sleep(start + before + jump)
				afterJump(t, clockCluster(t, dirs), old, jump)
			})
		})
	}
}

func clockCluster(t *testing.T, dirs []string) *cluster.Cluster {
	return cluster.Start(t, cluster.DataDirs(dirs...), cluster.Retention(time.Hour), cluster.Heartbeat(5*time.Second))
}

// afterJump checks a cluster after its clock has jumped. Current keys must survive, the lease must expire on time, and
// history must be kept for one hour by the new clock.
func afterJump(t *testing.T, c *cluster.Cluster, old int64, jump time.Duration) {
	there := func(key string, rev int64) bool {
		resp, err := c.Client().Get(context.Background(), key, clientv3.WithRev(rev))
		return err == nil && len(resp.Kvs) == 1
	}
	if !there("clock", 0) || !there("leased", 0) {
		t.Fatalf("a jump of %v lost a current key", jump)
	}
	next := c.Put("clock", "after the jump")
	time.Sleep(55 * time.Minute)
	if !there("leased", 0) {
		t.Errorf("a lease expired early after a jump of %v", jump)
	}
	if !there("clock", next) {
		t.Errorf("a revision that was written after a jump of %v was compacted within an hour", jump)
	}
	if jump <= 0 && !there("clock", old) {
		t.Errorf("the clock was set back by %v, and history was compacted 55 minutes later", jump)
	}
	c.Put("clock", "an hour later")
	time.Sleep(90 * time.Minute)
	if there("leased", 0) {
		t.Errorf("a lease with a TTL of one hour still exists after 2h25m and a jump of %v", jump)
	}
	if !there("clock", 0) {
		t.Errorf("a jump of %v lost a current key", jump)
	}
	if there("clock", old) {
		t.Errorf("a retention of one hour kept a revision for 2h25m after a jump of %v", jump)
	}
}
