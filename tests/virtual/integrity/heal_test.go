package integrity

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func heals(c *config.Config) { c.RebuildFromPeers = true }

// precious starts a cluster with the key k and a user. Its members have been compared, and start again by themselves.
func precious(t *testing.T, options ...cluster.Option) *cluster.Cluster {
	c := cluster.Start(t, append(options, cluster.LongRun())...)
	for _, m := range c.Members() {
		m.Stop()
		m.Run()
		m.AwaitReady()
	}
	fill(c)
	c.Put("k", "precious")
	if _, err := c.Client().RoleAdd(t.Context(), "treasurer"); err != nil {
		t.Fatal(err)
	}
	if ended := check(t, c); ended.State != schedulepb.Run_SUCCEEDED {
		t.Fatal(ended.Message)
	}
	return c
}

func check(t *testing.T, c *cluster.Cluster) *schedulepb.Run {
	return run(t, c, &upkeeppb.RunRequest{Kind: schedulepb.Kind_CHECK})
}

// read reads a key once, and fails the test if k has a wrong value.
func read(t *testing.T, m *cluster.Member, key string) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	resp, err := pb.NewKVClient(m.Client().ActiveConnection()).Range(ctx, &pb.RangeRequest{Key: []byte(key)})
	if err == nil && key == "k" && (len(resp.Kvs) != 1 || string(resp.Kvs[0].Value) != "precious") {
		t.Fatalf("%s answers %v", m.Name, resp.Kvs)
	}
	return err
}

// awaitHealed waits until a member has replaced its file and says so in the history, without any alarm.
func awaitHealed(t *testing.T, c *cluster.Cluster, m *cluster.Member) {
	t.Helper()
	c.WaitFor(10*time.Minute, m.Name+" to heal", func() bool {
		kept, _ := filepath.Glob(m.DatabaseFile() + ".damaged-*")
		return len(kept) == 1 && m.Running() && read(t, m, "k") == nil
	})
	c.Put("after", "the repair")
	if ended := check(t, c); ended.State != schedulepb.Run_SUCCEEDED {
		t.Error(ended.Message)
	}
	if events := c.EventLines(c.Events(0)); !strings.Contains(events, "the disk is suspect") ||
		strings.Contains(events, "CORRUPT") {
		t.Errorf("the history is:\n%s", events)
	}
	m.Repaired()
}

func compareAndSwap(t *testing.T, m *cluster.Member) error {
	resp, err := m.Client().Txn(t.Context()).If(clientv3.Compare(clientv3.Value("k"), "=", "precious")).
		Then(clientv3.OpPut("swapped", "")).Commit()
	if err == nil && !resp.Succeeded {
		t.Fatal("the comparison has seen a wrong value")
	}
	return err
}

func TestMemberHeals(t *testing.T) {
	type story = func(t *testing.T, c *cluster.Cluster, m *cluster.Member)
	whileStopped := func(stop func(*cluster.Member), text string) story {
		return func(_ *testing.T, _ *cluster.Cluster, m *cluster.Member) {
			time.Sleep(time.Second)
			stop(m)
			m.DamageValue(text)
			m.Run()
		}
	}
	for name, play := range map[string]story{
		"a read of the leader": func(t *testing.T, c *cluster.Cluster, m *cluster.Member) {
			c.MoveLeader(m)
			m.DamageValue("precious")
			_ = read(t, m, "k")
		},
		"apply": func(t *testing.T, c *cluster.Cluster, m *cluster.Member) {
			m.DamageValue("precious")
			if err := compareAndSwap(t, c.Leader()); err != nil {
				t.Error(err)
			}
		},
		"a comparison": func(t *testing.T, c *cluster.Cluster, m *cluster.Member) {
			m.DamageValue("treasurer")
			if check(t, c).State != schedulepb.Run_FAILED {
				t.Error("the comparison has not failed")
			}
		},
		"a value after a stop":  whileStopped((*cluster.Member).Stop, "precious"),
		"a role after a stop":   whileStopped((*cluster.Member).Stop, "treasurer"),
		"a value after a crash": whileStopped((*cluster.Member).Kill, "precious"),
		"a role after a crash":  whileStopped((*cluster.Member).Kill, "treasurer"),
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := precious(t, cluster.Configure(heals))
				m := c.Follower()
				play(t, c, m)
				awaitHealed(t, c, m)
			})
		})
	}
}

// Two members with damage must neither outvote the sound one nor copy from each other.
func TestTwoMembersHeal(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t, cluster.Configure(heals))
		c.Member(0).DamageValue("precious")
		c.Member(1).DamageValue("precious")
		check(t, c)
		time.Sleep(time.Minute)
		awaitHealed(t, c, c.Member(0))
		awaitHealed(t, c, c.Member(1))
	})
}

// Without the flag, a damaged member refuses clients and gives up leadership, but it votes.
func TestMemberWithdraws(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t)
		m := c.Leader()
		watcher := m.Watch(&pb.WatchCreateRequest{Key: []byte("filler")})
		m.DamageValue("precious")
		if read(t, m, "k") == nil || status.Code(read(t, m, "filler")) != codes.Unavailable {
			t.Fatal("the member serves clients")
		}
		if _, err := watcher.NextWithin(time.Minute); status.Code(err) != codes.Unavailable {
			t.Errorf("the watch has ended with %v", err)
		}
		leader := c.NewLeader(m)
		for _, other := range c.Members() {
			if other != m && other != leader {
				other.Stop()
			}
		}
		if _, err := leader.Client().Put(t.Context(), "needs", "its vote"); err != nil {
			t.Fatal(err)
		}
		if problems := fmt.Sprint(m.Status().Errors); !strings.Contains(problems, "maintenance rebuild "+m.Name) {
			t.Errorf("the status has the errors %s", problems)
		}
		m.Kill()
		if err := m.TryStart(); err == nil && read(t, m, "k") == nil {
			t.Error("the member has forgotten its damage")
		}
	})
}

func TestFailingRebuildStopsNoWrites(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t, cluster.Configure(heals))
		m := c.Follower()
		obstacle := filepath.Join(filepath.Dir(m.DatabaseFile()), "tmp-rebuild.db")
		if err := os.MkdirAll(filepath.Join(obstacle, "in the way"), 0o700); err != nil {
			t.Fatal(err)
		}
		m.DamageValue("precious")
		_ = read(t, m, "k")
		time.Sleep(20 * time.Minute)
		if _, err := c.Leader().Client().Put(t.Context(), "still", "written"); err != nil {
			t.Fatal(err)
		}
		if err := os.RemoveAll(obstacle); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Minute)
		awaitHealed(t, c, m)
	})
}

// The regular check finds the damage of a lone member, which then applies its log again.
func TestLoneMemberHealsFromItsLog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t, cluster.Members(1), cluster.Upkeep(func(u *config.Upkeep) { u.CheckInterval = time.Hour }))
		c.Member(0).DamageValue("precious")
		time.Sleep(time.Hour)
		awaitHealed(t, c, c.Member(0))
	})
}

// The log of a restored member cannot rebuild its database.
func TestLoneMemberServesWhatIsIntact(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "snapshot.db")
		precious(t, cluster.Members(1)).Member(0).Snapshot(file)
		c := cluster.Start(t, cluster.Members(1), cluster.Restored(file), cluster.LongRun())
		m := c.Member(0)
		m.DamageValue("precious")
		for range 2 {
			if compareAndSwap(t, m) == nil || read(t, m, "k") == nil || read(t, m, "filler") != nil {
				t.Fatal("other requests fail than those that meet the damage")
			}
			c.Put("other", "value")
			watcher := m.Watch(&pb.WatchCreateRequest{Key: []byte("k"), StartRevision: 1})
			if resp, err := watcher.NextWithin(time.Minute); !resp.GetCanceled() {
				t.Errorf("a watcher of the damaged history gets %v, %v", resp, err)
			}
			m.Restart()
		}
		c.Restore(file)
		if err := read(t, m, "k"); err != nil {
			t.Errorf("after a restore: %v", err)
		}
		m.Repaired()
	})
}

// Members are at different entries at any moment.
func TestComparisonWhileLeasesChange(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t, cluster.Upkeep(func(u *config.Upkeep) { u.Settle = time.Second }))
		c.SlowLink(c.Leader(), c.Follower(), 70*time.Millisecond, 0)
		ctx, cancel := context.WithCancel(t.Context())
		var granting sync.WaitGroup
		defer granting.Wait()
		defer cancel()
		client := c.Leader().Client()
		granting.Go(func() {
			for routine.Sleep(ctx, 30*time.Millisecond) == nil {
				_, _ = client.Grant(ctx, 2)
			}
		})
		for range 5 {
			ended := check(t, c)
			if ended.State != schedulepb.Run_SUCCEEDED || strings.Contains(ended.Outcomes[0].Message, "warning") {
				t.Fatal(ended)
			}
		}
	})
}
