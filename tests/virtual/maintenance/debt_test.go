package maintenance

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// In these tests, a slow disk makes background work take virtual time.

// tirelessClients repeat a request without a pause until Stop. The test fails if a request does.
type tirelessClients struct {
	routine.Loop
	done atomic.Int64
}

func startTireless(t *testing.T, clients int, request func(client int) error) *tirelessClients {
	all := &tirelessClients{}
	var loops []func(context.Context)
	for i := range clients {
		loops = append(loops, func(ctx context.Context) {
			for ; ctx.Err() == nil; all.done.Add(1) {
				if err := request(i); err != nil {
					t.Errorf("after %d requests: %v", all.done.Load(), err)
					return
				}
			}
		})
	}
	all.Start(loops...)
	return all
}

func overwriting(t *testing.T, client *clientv3.Client, valueBytes int) func(int) error {
	value := strings.Repeat("v", valueBytes)
	return func(i int) error {
		_, err := client.Put(t.Context(), fmt.Sprint(i), value)
		return err
	}
}

// Clients write faster than a member can delete. No alarm may be raised, even if the writes arrive through another one.
func TestWritesWaitForCompactions(t *testing.T) {
	for _, members := range []int{1, 3} {
		virtual.Test(t, func(t *testing.T) {
			const quota, valueBytes = 16 << 20, 4000
			c := cluster.Start(t, cluster.Members(members), cluster.Quota(quota), cluster.Retention(time.Second),
				withoutRecovery(), cluster.Upkeep(func(u *config.Upkeep) { u.Defrag = false }))
			slow := c.Member(members - 1)
			slow.Reconfigure(func(c *config.Config) { c.CompactionBatchLimit = 3 })
			for _, m := range c.Members() {
				m.SlowDisk(10 * time.Millisecond)
			}
			writers := startTireless(t, 10, overwriting(t, c.Member(0).Client(), valueBytes))
			defer writers.Stop()
			behind := false
			c.WaitFor(5*time.Minute, "writes of twice the quota", func() bool {
				f := slow.Server().Figures()
				behind = behind || f.Debt > f.AllowedDebt
				return t.Failed() || writers.done.Load()*valueBytes > 2*quota
			})
			writers.Stop()
			c.WaitApplied()
			if alarms := c.Alarms(); len(alarms) > 0 || !behind {
				t.Errorf("%d members: alarms %v; the status has shown too much debt: %v", members, alarms, behind)
			}
		})
	}
}

// A compaction of a nearly full file has only begun. The next puts must wait for its pages. If the compaction hangs,
// they must fail without an alarm.
func TestPutsWaitForCompactedSpace(t *testing.T) {
	for pause, want := range map[time.Duration]string{300 * time.Millisecond: "<nil>", time.Hour: "too many requests"} {
		virtual.Test(t, func(t *testing.T) {
			const quota = 16 << 20
			c := cluster.Start(t, cluster.Members(1), cluster.Quota(quota), withoutRecovery(),
				cluster.Upkeep(func(u *config.Upkeep) { u.Defrag = false }),
				cluster.Configure(func(c *config.Config) {
					c.CompactionBatchLimit, c.CompactionSleepInterval = 10, pause
				}))
			value, rev := strings.Repeat("v", 50_000), int64(0)
			for c.Leader().Status().DbSize < quota*9/10 {
				rev = c.Put("k", value)
				time.Sleep(20 * time.Millisecond)
			}
			_, err := c.Client().Compact(t.Context(), rev)
			for written := 0; err == nil && written < quota/2; written += len(value) {
				_, err = c.Client().Put(t.Context(), "k", value)
			}
			if alarms := c.Alarms(); !strings.Contains(fmt.Sprint(err), want) || len(alarms) > 0 {
				t.Errorf("with pauses of %v: %v, want %s; alarms: %v", pause, err, want, alarms)
			}
		})
	}
}

// Each task must end while clients write without a pause. A snapshot that is not read must not make the file full.
func TestTasksEndUnderWrites(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), cluster.Quota(40<<20), cluster.Retention(2*time.Second),
			withoutRecovery(), cluster.Upkeep(func(u *config.Upkeep) { u.Defrag = false }))
		m, client := c.Leader(), c.Client()
		m.SlowDisk(20 * time.Millisecond)
		defer startTireless(t, 20, overwriting(t, client, 15_000)).Stop()
		time.Sleep(3 * time.Second)
		ctx, cancel := context.WithCancel(t.Context()) // a deadline would make the tasks hurry
		defer cancel()
		defer time.AfterFunc(15*time.Second, cancel).Stop()
		if _, err := client.Defragment(ctx, m.ClientURL()); err != nil {
			t.Fatal("defragmentation:", err)
		}
		if _, err := client.HashKV(ctx, m.ClientURL(), 0); err != nil {
			t.Fatal("hash:", err)
		}
		saved, err := client.SnapshotWithVersion(ctx)
		if err != nil {
			t.Fatal(err)
		}
		defer saved.Snapshot.Close()
		time.Sleep(6 * time.Second)
		if _, err := io.Copy(io.Discard, saved.Snapshot); err != nil {
			t.Fatal("snapshot:", err)
		}
	})
}

// Clients grant several thousand leases in a second, which is more than the usual rate of revocations.
func TestRevocationsKeepUp(t *testing.T) {
	longrun.Only(t)
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		c.Leader().SlowDisk(50 * time.Millisecond)
		client := c.Client()
		granting := startTireless(t, 500, func(int) error {
			_, err := client.Grant(t.Context(), 2)
			return err
		})
		c.Wait("30,000 leases", func() bool { return t.Failed() || granting.done.Load() > 30_000 })
		granting.Stop()
		time.Sleep(14 * time.Second)
		left, err := client.Leases(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if len(left.Leases) > 0 {
			t.Errorf("%d leases are left 12 s after the last one has expired", len(left.Leases))
		}
	})
}
