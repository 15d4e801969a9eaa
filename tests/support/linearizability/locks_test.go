package linearizability_test

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	lin "github.com/upkeep-kv/upkeep/tests/support/linearizability"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// competeForLock returns the history of clients that compete for a lock, while one member after another pauses.
func competeForLock(t *testing.T, options ...cluster.Option) (history *lin.History) {
	virtual.Test(t, func(t *testing.T) {
		const seed = 1
		c := cluster.Start(t, options...)
		dial := func(ctx context.Context, address string) (net.Conn, error) {
			return c.Network().Host("load").Dial(ctx, strings.TrimPrefix(address, "http://"))
		}
		var endpoints []lin.Endpoint
		for _, m := range c.Members() {
			endpoints = append(endpoints, lin.Endpoint{
				Name: m.Name, URL: m.ClientURL(), Options: []grpc.DialOption{grpc.WithContextDialer(dial)},
				LateHeaders: len(options) > 0,
			})
		}
		load := lin.Load{Lockers: 3, Timeout: 2 * time.Second}
		run, err := lin.StartLoad(lin.NewRecorder(seed), seed, endpoints, load)
		if err != nil {
			t.Fatal(err)
		}
		random := rand.New(rand.NewPCG(seed, 0))
		for range 100 {
			m := c.Follower()
			m.Pause()
			time.Sleep(time.Duration(random.Int64N(int64(4 * time.Second))))
			m.Resume()
			time.Sleep(time.Second)
		}
		if history, err = run.Finish(t.Context()); err != nil {
			t.Fatal(err)
		}
	})
	return history
}

func TestRepeatedLocks(t *testing.T) {
	history := competeForLock(t)
	lin.Require(t, history, lin.Check(history))
	granted := 0
	for _, op := range history.Ops {
		if op.Kind == lin.Lock && op.Outcome == lin.Done {
			granted++
		}
	}
	if granted < 50 {
		t.Errorf("the lock was granted only %d times", granted)
	}
}

// The same load must expose members that clean up a call as etcd does.
func TestLikeEtcdLosesLocks(t *testing.T) {
	report := lin.Check(competeForLock(t, cluster.LikeEtcd()))
	if !slices.ContainsFunc(report.Violations, func(v lin.Violation) bool { return v.Rule == "lock lost" }) {
		t.Errorf("no holder has lost its lock: %v", report.Violations)
	}
}
