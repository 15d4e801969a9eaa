package cluster_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A client that knows only a standby can do everything that it could do with a follower.
func TestStandbyServesEverything(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined(), cluster.Configure(func(cfg *config.Config) { cfg.BcryptCost = 4 }))
		standby := c.JoinMember()
		client := standby.Client()
		check := func(_ any, err error) { t.Helper(); must(t, err) }

		put, err := client.Put(ctx, "k", "v")
		must(t, err)
		if r := <-client.Watch(t.Context(), "k", clientv3.WithRev(put.Header.Revision)); len(r.Events) != 1 {
			t.Errorf("the watcher got %+v", r)
		}
		leader := c.Leader()
		c.SlowLink(leader, standby, 200*time.Millisecond, 0)
		check(leader.Client().Put(ctx, "k", "latest"))
		if r, err := client.Get(ctx, "k"); err != nil || string(r.Kvs[0].Value) != "latest" {
			t.Errorf("a linearizable read returned %v, %v", r, err)
		}

		session, err := concurrency.NewSession(client, concurrency.WithTTL(5))
		must(t, err)
		must(t, concurrency.NewMutex(session, "lock").Lock(ctx))
		time.Sleep(15 * time.Second)
		if r, err := client.TimeToLive(ctx, session.Lease()); err != nil || r.TTL <= 0 {
			t.Errorf("the lease was not kept alive: %v, %v", r, err)
		}
		must(t, session.Close())

		added, err := client.MemberAddAsLearner(ctx, []string{"http://127.0.1.9:2380"})
		must(t, err)
		check(client.MemberRemove(ctx, added.Member.ID))
		check(client.AlarmList(ctx))
		check(client.Compact(ctx, put.Header.Revision))
		check(client.HashKV(ctx, standby.ClientURL(), 0))
		check(client.Defragment(ctx, standby.ClientURL()))
		check(standby.UpkeepClient().Status(ctx, &upkeeppb.StatusRequest{}))

		web, _ := browser(t, c)
		large := strings.Repeat("A", 400_000)
		for _, r := range []struct{ method, path, body, want string }{
			{"POST", "/v3/kv/put", `{"key":"Zm9v","value":"` + large + `"}`, "revision"},
			{"POST", "/v3/kv/range", `{"key":"AA==","range_end":"AA=="}`, large},
			{"GET", "/health", "", "true"},
			{"GET", "/readyz", "", "ok"},
			{"GET", "/metrics", "", "\nupkeep_maintenance_tolerated_losses 1\n"},
		} {
			if got := request(t, web, r.method, standby.ClientURL()+r.path, r.body); !strings.HasPrefix(got, "200 ") || !strings.Contains(got, r.want) {
				t.Errorf("%s: %.200s", r.path, got)
			}
		}

		check(client.UserAdd(ctx, "root", "secret"))
		check(client.RoleAdd(ctx, "root"))
		check(client.UserGrantRole(ctx, "root", "root"))
		check(client.AuthEnable(ctx))
		if _, err := client.Put(ctx, "k", "v"); !errors.Is(err, rpctypes.ErrUserEmpty) {
			t.Errorf("a put without a user: %v", err)
		}
		cfg := c.ClientConfig()
		cfg.Endpoints, cfg.Username, cfg.Password = []string{standby.ClientURL()}, "root", "secret"
		root, err := clientv3.New(cfg)
		must(t, err)
		defer root.Close()
		check(root.AuthDisable(ctx))
		if !standby.Status().IsLearner {
			t.Error("the standby does not report that it is a learner")
		}
	})
}

// Watchers that require a leader leave a standby that is cut off, as they leave a voter. Otherwise, they would wait there without events.
func TestCutOffStandbyLosesLeader(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		standby := c.JoinMember()
		watch := standby.Client().Watch(clientv3.WithRequireLeader(t.Context()), "k")
		select {
		case r := <-watch:
			t.Fatalf("while the standby is connected, the watcher got %+v", r)
		case <-time.After(10 * time.Second):
		}
		c.Partition(standby)
		select {
		case r := <-watch:
			if !errors.Is(r.Err(), rpctypes.ErrNoLeader) {
				t.Errorf("the watcher got %+v", r)
			}
		case <-time.After(20 * time.Second):
			t.Error("the watcher still waits")
		}
		c.Heal()
		c.Wait("the standby to find its leader", func() bool { return standby.Status().Leader != 0 })
		_, err := standby.Client().Put(ctx, "k", "v")
		must(t, err)
	})
}

// If the second of two voters crashes, the cluster stops. So a standby gets this vote only after it has stopped crashing.
func TestCrashingStandbyIsNotPromoted(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined(), cluster.Members(1))
		standby := c.JoinMember()
		time.Sleep(40 * time.Second)
		for i := range 3 {
			standby.Kill()
			time.Sleep(10 * time.Second)
			standby.Run()
			if i == 0 {
				wantVoters(t, c, 2)
			}
			time.Sleep(40 * time.Second)
			if standby.IsVoter() {
				t.Fatalf("the standby was promoted after crash %d", i+1)
			}
		}
		c.WaitFor(time.Minute, "the standby to become a voter", standby.IsVoter)
	})
}

// Three machines are started with the address of the first one, so only that one votes.
func TestSingleVoterWithStandbysWarns(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.WarnLevel)
		c := cluster.Start(t, cluster.Joined(), cluster.Members(1), cluster.Logger(zap.New(core)))
		problems := func() string {
			status, err := operate(c).Status(ctx, &upkeeppb.StatusRequest{})
			must(t, err)
			return strings.Join(status.Problems, "\n")
		}
		c.JoinMember()
		if got := problems(); got != "" {
			t.Errorf("with two machines: %s", got)
		}
		c.JoinMember()
		time.Sleep(90 * time.Second)
		if got := problems(); !strings.Contains(got, "`upkeepctl maintenance policy set --voters 3`") {
			t.Errorf("with three machines: %q", got)
		}
		if n := logs.FilterMessageSnippet("too few voters").Len(); n != 1 {
			t.Errorf("the log has %d warnings", n)
		}
		wantVoters(t, c, 3)
		expectVoters(t, c, time.Minute, "m0 m1 m2")
		if got := problems(); got != "" {
			t.Errorf("with three voters: %s", got)
		}
	})
}

// A member that restarts without a majority answers requests for its status, and nothing else. A write waits for the majority.
func TestRestartedSurvivorAnswersStatus(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		c.Put("k", "v")
		c.WaitApplied()
		survivor := c.Member(0)
		index := survivor.Status().RaftIndex
		for _, m := range c.Members() {
			m.Stop()
		}
		survivor.Launch()
		client := survivor.NewClient()
		within := func(d time.Duration) context.Context {
			limited, cancel := context.WithTimeout(ctx, d)
			t.Cleanup(cancel)
			return limited
		}
		status, err := client.Status(within(5*time.Second), survivor.ClientURL())
		if err != nil || status.RaftIndex < index || status.Leader != 0 {
			t.Fatalf("status %v, %v; want no leader, and at least index %d", status, err, index)
		}
		own, err := survivor.UpkeepClient().Status(within(5*time.Second), &upkeeppb.StatusRequest{})
		if err != nil || !strings.Contains(strings.Join(own.Problems, "\n"), "reaches 1 of 3 voters") {
			t.Errorf("maintenance status %v, %v", own, err)
		}
		if r, err := client.Get(within(10*time.Second), "k", clientv3.WithSerializable()); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a serializable read returned %v, %v", r, err)
		}
		if r := <-client.Watch(within(10*time.Second), "k", clientv3.WithRev(1)); len(r.Events) > 0 {
			t.Errorf("a watcher got %v", r.Events)
		}
		written := make(chan error)
		go func() { _, err := client.Put(ctx, "k", "w"); written <- err }()
		time.Sleep(20 * time.Second)
		c.Member(1).Restart()
		must(t, <-written)
	})
}

// A member restarts while it is cut off from the others, which have a majority. It accepts the connections of clients, but their writes still
// succeed.
func TestClientsPassRestartedMinority(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		alone := c.Follower()
		alone.Stop()
		c.Partition(alone)
		alone.Launch()
		time.Sleep(10 * time.Second)
		client := c.NewClient()
		for range 10 {
			_, err := client.Put(ctx, "k", "v")
			must(t, err)
			time.Sleep(100 * time.Millisecond)
		}
		c.Heal()
		alone.WaitReady()
	})
}
