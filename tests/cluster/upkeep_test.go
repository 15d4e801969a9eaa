package cluster_test

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// One member has a smaller quota than the others. Its alarm stops writes on all members until it is disarmed.
func TestOneFullMemberStopsWrites(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const small = 4 << 20
		c := cluster.Start(t, cluster.Members(3), cluster.Configure(func(cfg *config.Config) {
			if cfg.Name == "m1" {
				cfg.QuotaBackendBytes = small
			}
		}))
		value := string(bytes.Repeat([]byte("v"), 64<<10))
		var err error
		for i := 0; err == nil && i < 2*small/len(value); i++ {
			_, err = c.Member(0).Client().Put(ctx, "k", value)
			time.Sleep(100 * time.Millisecond)
		}
		if err == nil || !strings.Contains(err.Error(), "database space exceeded") {
			t.Fatalf("writes ended with %v", err)
		}
		alarms, err := c.Client().AlarmList(ctx)
		if err != nil || len(alarms.Alarms) != 1 || alarms.Alarms[0].MemberID != c.Member(1).Server().ID() {
			t.Fatalf("alarms: %v, %v", alarms, err)
		}
		if _, err := c.Client().Grant(ctx, 60); err == nil {
			t.Fatal("a lease was granted")
		}
		if _, err := c.Client().Txn(ctx).Else(clientv3.OpGet("k")).Commit(); err != nil {
			t.Fatalf("a transaction of reads: %v", err)
		}
		if _, err := c.Client().Delete(ctx, "k"); err != nil {
			t.Fatalf("a delete: %v", err)
		}
		resp, err := c.Client().Get(ctx, "k")
		must(t, err)
		if _, err := c.Client().Compact(ctx, resp.Header.Revision, clientv3.WithCompactPhysical()); err != nil {
			t.Fatal(err)
		}
		for _, m := range c.Members() {
			if _, err := m.Client().Defragment(ctx, m.ClientURL()); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := c.Client().AlarmDisarm(ctx, &clientv3.AlarmMember{
			MemberID: alarms.Alarms[0].MemberID, Alarm: pb.AlarmType_NOSPACE,
		}); err != nil {
			t.Fatal(err)
		}
		c.Put("k", "again")
	})
}

// Puts stay fast when ten thousand leases expire at the same moment.
func TestManyLeasesExpireAtOnce(t *testing.T) {
	longrun.Only(t)
	virtual.Test(t, func(t *testing.T) {
		const count = 10_000
		c := cluster.Start(t, cluster.Members(1))
		const clients = 100
		var granting sync.WaitGroup
		for i := range clients {
			granting.Go(func() {
				var puts []clientv3.Op
				for j := range count / clients {
					granted, err := c.Client().Grant(ctx, 60)
					if err != nil {
						t.Error(err)
						return
					}
					puts = append(puts, clientv3.OpPut(fmt.Sprintf("leased/%d/%d", i, j), "", clientv3.WithLease(granted.ID)))
				}
				if _, err := c.Client().Txn(ctx).Then(puts...).Commit(); err != nil {
					t.Error(err)
				}
			})
		}
		granting.Wait()
		time.Sleep(60 * time.Second)
		var slowest time.Duration
		left := int64(count)
		for range 120 {
			start := time.Now()
			c.Put("other", "v")
			slowest = max(slowest, time.Since(start))
			resp, err := c.Client().Get(ctx, "leased/", clientv3.WithPrefix(), clientv3.WithCountOnly())
			must(t, err)
			if left = resp.Count; left == 0 {
				break
			}
			time.Sleep(500 * time.Millisecond)
		}
		if left != 0 {
			t.Errorf("%d leased keys still exist a minute after their leases expired", left)
		}
		if slowest > 100*time.Millisecond {
			t.Errorf("a put took %v of virtual time", slowest)
		}
	})
}

// A watcher that starts at an old revision receives every event once and in order, through several defragmentations.
func TestWatchThroughMaintenance(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(3))
		const total = 500
		for i := range 100 {
			c.Put("w", fmt.Sprint(i))
		}
		watcher := c.Member(0)
		events := watcher.Watch(&pb.WatchCreateRequest{Key: []byte("w"), StartRevision: 1})
		var writer sync.WaitGroup
		// The watcher may receive the event of the last put before the writer receives the response to this put.
		defer writer.Wait()
		writer.Go(func() {
			for i := 100; i < total; i++ {
				if _, err := watcher.Client().Put(ctx, "w", fmt.Sprint(i)); err != nil {
					t.Errorf("put %d: %v", i, err)
				}
				if i%50 == 0 {
					if _, err := watcher.Client().Defragment(ctx, watcher.ClientURL()); err != nil {
						t.Errorf("defragment: %v", err)
					}
				}
			}
		})
		next := 0
		for {
			resp, err := events.Next()
			must(t, err)
			for _, ev := range resp.Events {
				if got := string(ev.Kv.Value); got != fmt.Sprint(next) {
					t.Fatalf("got %s, want %d", got, next)
				}
				next++
			}
			if next == total {
				return
			}
		}
	})
}
