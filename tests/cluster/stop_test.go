package cluster_test

import (
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A leader that is stopped transfers its leadership, so that clients need not wait for an election. Members that are all stopped at
// once do not wait for each other.
func TestStopNeedsNoElection(t *testing.T) {
	const heartbeat = time.Second // the election timeout is ten times as long
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(heartbeat))
		lead, follower := c.Leader(), c.Follower()
		c.Put("k", "v")
		c.WaitApplied()
		start := time.Now()
		lead.Stop()
		_, err := follower.Client().Put(ctx, "k", "w")
		if took := time.Since(start); err != nil || took > 2*heartbeat {
			t.Errorf("the next write ended %v after the leader was stopped: %v", took, err)
		}
		for range 3 {
			for _, m := range c.Members() {
				if !m.Running() {
					m.Launch()
				}
			}
			c.Put("k", "x")
			c.WaitApplied()
			var all sync.WaitGroup
			start := time.Now()
			for _, m := range c.Members() {
				all.Go(m.Stop)
			}
			all.Wait()
			if took := time.Since(start); took > 5*heartbeat {
				t.Errorf("stopping all members took %v", took)
			}
		}
	})
}

// While a member shuts down, it still answers the requests that it has received, even if it is a follower with a slow
// connection to the leader. Requests that never end on their own, such as watches, receive an error. Without the error,
// the member and its clients would wait for each other.
func TestStoppingMemberAnswers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		m := c.Follower()
		conn := m.NewClient().ActiveConnection()
		watch, err := pb.NewWatchClient(conn).Watch(ctx)
		must(t, err)
		alive, err := pb.NewLeaseClient(conn).LeaseKeepAlive(ctx)
		must(t, err)
		locks := v3lockpb.NewLockClient(conn)
		if _, err := locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("l"), Lease: grant(t, c.Client(), 600)}); err != nil {
			t.Fatal(err)
		}
		waiting, written := make(chan error, 1), make(chan error, 1)
		second := grant(t, c.Client(), 600)
		go func() {
			_, err := locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("l"), Lease: second})
			waiting <- err
		}()
		time.Sleep(time.Second)
		for _, other := range c.Members() {
			if other != m {
				c.SlowLink(m, other, 100*time.Millisecond, 0)
			}
		}
		go func() {
			_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("k"), Value: []byte("v")})
			written <- err
		}()
		time.Sleep(50 * time.Millisecond)
		start := time.Now()
		m.Stop()
		if took := time.Since(start); took > time.Second {
			t.Errorf("stopping took %v", took)
		}
		if err := <-written; err != nil {
			t.Errorf("the write: %v", err)
		}
		const stopped = "etcdserver: server stopped"
		wantText(t, "the lock", <-waiting, stopped)
		_, err = watch.Recv()
		wantText(t, "the watch", err, stopped)
		_, err = alive.Recv()
		wantText(t, "the keep-alive", err, stopped)
		if n := count(t, c.Leader().Client(), "l/"); n != 1 {
			t.Errorf("%d keys in the queue, want only that of the holder", n)
		}
	})
}

// Only the leader can answer some requests. While it does not respond, they end with an error that makes etcd's client
// retry.
func TestLeaderThatDoesNotAnswer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		m := c.Follower()
		id := grant(t, c.Client(), 600)
		leases := pb.NewLeaseClient(m.NewClient().ActiveConnection())
		alive, err := leases.LeaseKeepAlive(ctx)
		must(t, err)
		c.WaitApplied()
		for _, other := range c.Members() {
			if other != m {
				other.Pause()
			}
		}
		start := time.Now()
		known, err := leases.LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
		if err != nil || len(known.Leases) != 1 || time.Since(start) > 50*time.Millisecond {
			t.Errorf("list of leases, which every member can answer: %v, %v after %v", known, err, time.Since(start))
		}
		must(t, alive.Send(&pb.LeaseKeepAliveRequest{ID: id}))
		if _, err := alive.Recv(); status.Code(err) != codes.Unavailable {
			t.Errorf("keep-alive: %v", err)
		}
		c.Wait("the follower to notice the loss of the leader", func() bool { return m.Server().Leader() == 0 })

		// A write that no member could accept is safe to retry, and etcd's client retries it.
		written := make(chan error, 1)
		go func() {
			_, err := m.Client().Put(ctx, "k", "v")
			written <- err
		}()
		time.Sleep(time.Minute)
		for _, other := range c.Members() {
			if other != m {
				other.Resume()
			}
		}
		if err := <-written; err != nil {
			t.Errorf("a write during the outage: %v", err)
		}
		if _, err := m.Client().Get(ctx, "k"); err != nil {
			t.Error(err)
		}
		c.WaitApplied()
	})
}
