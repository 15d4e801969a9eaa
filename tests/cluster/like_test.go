package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// These tests check the times of --like=etcd. TestLikeEtcd in tests/e2e/interop/compat compares everything else with etcd.

func TestLikeEtcdDefragBlocks(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.LikeEtcd())
		c.Put("k", "v")
		start := time.Now()
		c.Member(0).DefragFor(20 * time.Second)
		c.Member(1).DefragFor(30 * time.Second)
		if _, err := c.Member(0).Client().Put(t.Context(), "k", "new"); !errors.Is(err, rpctypes.ErrTimeout) {
			t.Errorf("the put on a blocked member returned %v, want a timeout", err)
		}
		for _, step := range []struct {
			member int
			want   time.Duration
		}{{2, 7 * time.Second}, {0, 20 * time.Second}, {1, 30 * time.Second}} {
			got, err := c.Member(step.member).Client().Get(t.Context(), "k")
			if took := time.Since(start); err != nil || string(got.Kvs[0].Value) != "new" || took.Round(time.Second) != step.want {
				t.Errorf("member %d returned %v, %v after %v, want the new value after %v", step.member, got, err, took, step.want)
			}
		}
		c.Member(0).DefragFor(time.Hour) // does not keep the member from stopping
		c.Member(0).Restart()
		c.Member(0).Status()
		c.Member(1).DefragFor(time.Hour) // nor the test from ending
	})
}

func TestLikeEtcdDefragFollowsSize(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.LikeEtcd(), cluster.Members(1))
		for i := range 10 {
			c.Put(fmt.Sprint(i), strings.Repeat("v", 1_000_000))
		}
		start := time.Now()
		c.Member(0).Defrag()
		if took := time.Since(start); took < 120*time.Millisecond || took > 150*time.Millisecond {
			t.Errorf("10 MB took %v, want 120 ms", took)
		}
	})
}

func TestLikeEtcdStoresRefusedPuts(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.LikeEtcd(), cluster.Members(1), cluster.Quota(1<<20))
		c.Member(0).SlowDisk(time.Millisecond) // so that the puts overlap
		client, value := c.Client(), strings.Repeat("v", 10_000)
		var writers sync.WaitGroup
		var acknowledged atomic.Int64
		for w := range 16 {
			writers.Go(func() {
				for i := 0; ; i++ {
					if _, err := client.Put(t.Context(), fmt.Sprint("k/", w, "/", i), value); err != nil {
						return
					}
					acknowledged.Add(1)
				}
			})
		}
		writers.Wait()
		stored, err := client.Get(t.Context(), "k/", clientv3.WithPrefix(), clientv3.WithCountOnly())
		if err != nil || stored.Count <= acknowledged.Load() {
			t.Errorf("%d puts were acknowledged, and the range returned %v, %v; want more keys", acknowledged.Load(), stored, err)
		}
	})
}

// With a retention of two hours, the first compaction comes after two hours, and the next one an hour later.
func TestLikeEtcdCompactsHourly(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.LikeEtcd(), cluster.Members(1), cluster.LongRun(), cluster.Retention(2*time.Hour))
		var got []int64
		for range 7 {
			c.Put("k", "v") // revisions 2 to 8
			time.Sleep(31 * time.Minute)
			got = append(got, max(c.Member(0).Server().CompactRevision(), 0))
		}
		if want := "[0 0 0 1 1 3 3]"; fmt.Sprint(got) != want {
			t.Errorf("the compacted revisions after each 31 minutes were %v, want %s", got, want)
		}
	})
}
