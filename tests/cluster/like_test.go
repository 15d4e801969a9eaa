package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/upkeep-kv/upkeep/server/config"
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

func TestLikeEtcdIsNotServingWhileBlocked(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.LikeEtcd(), cluster.Members(1), cluster.Configure(func(c *config.Config) { c.Gates.StopGRPCServiceOnDefrag = true }))
		health := healthpb.NewHealthClient(c.Client().ActiveConnection())
		c.Member(0).DefragFor(time.Minute)
		for _, want := range []healthpb.HealthCheckResponse_ServingStatus{healthpb.HealthCheckResponse_NOT_SERVING, healthpb.HealthCheckResponse_SERVING} {
			time.Sleep(40 * time.Second)
			if got, err := health.Check(t.Context(), &healthpb.HealthCheckRequest{}); got.GetStatus() != want {
				t.Errorf("the health is %v, %v; want %v", got, err, want)
			}
		}
	})
}

// A crash ends the tokens, even those of the last log entries. Tokens whose entries replace such entries are valid.
func TestLikeEtcdTokensAfterCrash(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.LikeEtcd(), cluster.Configure(func(c *config.Config) { c.BcryptCost = 4 }))
		old, ctx := c.Leader(), t.Context()
		done := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		login := func(m *cluster.Member) string {
			r, err := m.Client().Authenticate(ctx, "root", "secret")
			done(r, err)
			return r.Token
		}
		read := func(token string) error {
			kv := pb.NewKVClient(old.Client().ActiveConnection())
			_, err := kv.Range(metadata.AppendToOutgoingContext(ctx, "token", token), &pb.RangeRequest{Key: []byte("k")}, grpc.WaitForReady(true))
			return rpctypes.Error(err)
		}
		done(old.Client().UserAdd(ctx, "root", "secret"))
		done(old.Client().UserGrantRole(ctx, "root", "root"))
		done(old.Client().AuthEnable(ctx))
		token := login(old)
		old.Kill()
		old.Restart()
		if err := read(token); !errors.Is(err, rpctypes.ErrInvalidAuthToken) {
			t.Errorf("the token from before the crash: %v", err)
		}

		old = c.Leader()
		other := c.Follower()
		c.Partition(old)
		for range 10 {
			brief, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
			_, _ = old.Client().Delete(brief, "never committed") // stays in the log of this member
			cancel()
		}
		old.Kill()
		c.Heal()
		c.NewLeader(old)
		old.Restart()
		if err := read(login(other)); err != nil {
			t.Errorf("a new token: %v", err)
		}
	})
}

// On etcd, a few writers suffice, because their admitted puts wait for the commit that takes the file beyond the quota.
// Our apply does not wait for commits, and admission counts pending changes, so a few writers overflow only by chance.
func TestLikeEtcdStoresRefusedPuts(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.LikeEtcd(), cluster.Members(1), cluster.Quota(1<<20))
		c.Member(0).SlowDisk(time.Millisecond) // so that the puts overlap
		client, value := c.Client(), strings.Repeat("v", 10_000)
		var writers sync.WaitGroup
		var acknowledged atomic.Int64
		for w := range 130 { // all first puts are admitted, although together they exceed the quota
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

func TestLikeEtcdRestoreGoesBack(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, file := cluster.Start(t, cluster.LikeEtcd()), filepath.Join(t.TempDir(), "db")
		client, saved := c.NewClient(), c.Put("k", "old")
		c.Member(0).Snapshot(file)
		c.Leader().Kill()
		c.Put("k", "new")
		restored := c.Restore(file)
		got, err := client.Get(t.Context(), "k")
		if err != nil || restored != saved || got.Header.Revision != saved || string(got.Kvs[0].Value) != "old" {
			t.Errorf("Restore returned %d, and a read %v, %v; want the old value at %d", restored, got, err, saved)
		}
	})
}

// The leader drops the writes that arrive during a transfer. Only its own clients learn of that at once.
func TestLikeEtcdTransferLosesWrites(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.LikeEtcd())
		leader, next := c.Leader(), c.Follower()
		c.SlowLink(leader, next, 100*time.Millisecond, 0)
		var moving sync.WaitGroup
		defer moving.Wait()
		moving.Go(func() { _, _ = leader.Client().MoveLeader(t.Context(), next.Server().ID()) })
		time.Sleep(10 * time.Millisecond)
		if _, err := leader.Client().Put(t.Context(), "k", "v"); !strings.Contains(fmt.Sprint(err), "dropped") {
			t.Errorf("the put on the leader returned %v", err)
		}
		if _, err := next.Client().Put(t.Context(), "k", "v"); !errors.Is(err, rpctypes.ErrTimeout) {
			t.Errorf("the put on the follower returned %v", err)
		}
		if _, stored := c.Get("k"); stored || c.Leader() != next {
			t.Errorf("stored: %v; %s leads, want %s", stored, c.Leader().Name, next.Name)
		}
	})
}

// Three watchers share a stream. A compaction overtakes one, one catches up, and one has no past.
func TestLikeEtcdWatchersCatchUpLate(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.LikeEtcd(), cluster.Members(1))
		watch := func(rev int64) clientv3.WatchChan { return c.Client().Watch(t.Context(), "k", clientv3.WithRev(rev)) }
		first, second, start := c.Put("k", "1"), c.Put("k", "2"), time.Now()
		overtaken, late, current := watch(first), watch(second), watch(0)
		c.Put("k", "3")
		if r := <-current; len(r.Events) != 1 || time.Since(start) >= config.LikeCatchUpDelay {
			t.Errorf("the watcher without a past got %v after %v", r, time.Since(start))
		}
		c.Compact(second)
		if r := <-overtaken; r.CompactRevision != second || len(r.Events) > 0 {
			t.Errorf("the overtaken watcher got %v", r)
		}
		c.Put("k", "4")
		values := ""
		for len(values) < 3 {
			r := <-late
			if len(r.Events) == 0 {
				t.Fatalf("the late watcher got %v", r)
			}
			for _, e := range r.Events {
				values += string(e.Kv.Value)
			}
		}
		if values != "234" {
			t.Errorf("the late watcher got the values %s, want 234", values)
		}
	})
}

// These values take twice their size in pages, and no time passes in which a commit would become due.
func TestQuotaHoldsWithoutTime(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const quota = 1 << 20
		c := cluster.Start(t, cluster.Members(1), cluster.Quota(quota))
		var err error
		for i := 0; err == nil; i++ {
			_, err = c.Client().Put(t.Context(), fmt.Sprint(i), strings.Repeat("x", 2100))
			time.Sleep(time.Nanosecond) // lets a commit finish
		}
		time.Sleep(200 * time.Millisecond)
		if size := c.Member(0).Status().DbSize; !errors.Is(err, rpctypes.ErrNoSpace) || size > quota+quota/10 {
			t.Errorf("the puts ended with %v, and the file has %d bytes", err, size)
		}
	})
}
