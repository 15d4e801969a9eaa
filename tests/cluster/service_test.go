package cluster_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// These tests show how to test a service that uses etcd. They use the client as a service does.

// A service registers its address with a lease. The address survives the failure of a member, and disappears when the
// service crashes.
func TestServiceWithLease(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		service := c.NewClient()
		lease, err := service.Grant(t.Context(), 10)
		must(t, err)
		if _, err := service.Put(t.Context(), "/services/a", "10.0.0.1:80", clientv3.WithLease(lease.ID)); err != nil {
			t.Fatal(err)
		}
		alive, err := service.KeepAlive(t.Context(), lease.ID)
		must(t, err)
		go func() {
			for range alive {
			}
		}()

		failed := c.Leader()
		failed.Kill()
		time.Sleep(time.Minute)
		if _, ok := c.Get("/services/a"); !ok {
			t.Error("the address disappeared while the service was running")
		}
		failed.Restart()

		service.Close()
		time.Sleep(15 * time.Second)
		if _, ok := c.Get("/services/a"); ok {
			t.Error("the address still exists 15 s after the crash")
		}
	})
}

// The leading replica of a service stays the leader when the Upkeep cluster loses its own leader. When that replica
// crashes, the other replica takes over.
func TestLeaderElection(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		elected := make(chan string, 2)
		start := func(name string) *clientv3.Client {
			client := c.NewClient()
			session, err := concurrency.NewSession(client, concurrency.WithTTL(10))
			must(t, err)
			go func() {
				if err := concurrency.NewElection(session, "/leader").Campaign(t.Context(), name); err != nil {
					t.Error(err)
				}
				elected <- name
			}()
			return client
		}
		first := start("first")
		if name := <-elected; name != "first" {
			t.Fatalf("%s was elected", name)
		}
		start("second")
		c.Wait("both replicas to campaign", func() bool {
			resp, err := c.Client().Get(t.Context(), "/leader/", clientv3.WithPrefix())
			return err == nil && resp.Count == 2
		})

		failed := c.Leader()
		failed.Kill()
		c.NewLeader(failed)
		time.Sleep(time.Minute)
		if len(elected) > 0 {
			t.Fatalf("%s was elected while the first replica was running", <-elected)
		}

		crash := time.Now()
		first.Close()
		if name := <-elected; name != "second" {
			t.Fatalf("%s was elected", name)
		}
		if took := time.Since(crash); took > 15*time.Second {
			t.Errorf("the second replica took over after %v", took)
		}
	})
}

// A cache follows a key. While it is cut off, the history that it needs is compacted, so it must read the key again.
func TestWatchThroughCompaction(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		next := c.Put("config", "1") + 1
		for i := range 4 {
			c.Put("config", fmt.Sprint(i+2))
		}
		c.Compact(next + 3)

		client := c.NewClient()
		missed := <-client.Watch(t.Context(), "config", clientv3.WithRev(next))
		if !errors.Is(missed.Err(), rpctypes.ErrCompacted) {
			t.Fatalf("the watch at a compacted revision returned %v", missed.Err())
		}
		current, err := client.Get(t.Context(), "config")
		if err != nil || string(current.Kvs[0].Value) != "5" {
			t.Fatalf("%v, %v", current, err)
		}
		events := client.Watch(t.Context(), "config", clientv3.WithRev(current.Header.Revision+1))
		c.Put("config", "6")
		if resp := <-events; len(resp.Events) != 1 || string(resp.Events[0].Kv.Value) != "6" {
			t.Errorf("received %v, want the value 6", resp)
		}
	})
}

// The database exceeds its quota. The operator compacts, defragments and disarms the alarm, after which writes succeed
// again. A snapshot from this time can be restored later.
func TestRecoveryFromNoSpace(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Quota(2<<20))
		var err error
		for err == nil {
			_, err = c.Client().Put(t.Context(), "blob", strings.Repeat("x", 200<<10))
		}
		if !errors.Is(err, rpctypes.ErrNoSpace) {
			t.Fatal(err)
		}
		c.Compact(c.Member(0).Status().Header.Revision)
		for _, m := range c.Members() {
			m.Defrag()
		}
		c.Disarm()
		c.Put("newkey", "123")
		if alarms := c.Alarms(); len(alarms) > 0 {
			t.Errorf("alarms after the recovery: %v", alarms)
		}
		backup := filepath.Join(t.TempDir(), "backup.db")
		c.Follower().Snapshot(backup)
		c.Put("newkey", "456")
		c.Restore(backup)
		if value, _ := c.Get("newkey"); value != "123" {
			t.Errorf("newkey is %q after the restore, want 123", value)
		}
	})
}

func TestRaiseAlarm(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		c.Member(1).RaiseAlarm(pb.AlarmType_NOSPACE)
		if _, err := c.NewClient().Put(t.Context(), "k", "v"); !errors.Is(err, rpctypes.ErrNoSpace) {
			t.Errorf("a put while NOSPACE is raised: %v", err)
		}
		c.Disarm()
		c.Put("k", "v")
	})
}

// Retention follows the time that the members agree on, not the wall clock of one of them.
func TestClockOfOneMemberJumps(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Retention(time.Hour), cluster.LongRun())
		for _, jump := range []time.Duration{30 * time.Minute, -time.Hour} {
			m := c.Follower()
			m.JumpClock(jump)
			rev := c.Put("k", "old")
			c.Put("k", "new")
			time.Sleep(15 * time.Minute)
			if _, err := c.Client().Get(t.Context(), "k", clientv3.WithRev(rev)); err != nil {
				t.Errorf("a revision that is 15 minutes old, after a jump by %v: %v", jump, err)
			}
		}
	})
}
