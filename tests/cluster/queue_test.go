package cluster_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func locks(m *cluster.Member) v3lockpb.LockClient {
	return v3lockpb.NewLockClient(m.Client().ActiveConnection())
}

func elections(m *cluster.Member) v3electionpb.ElectionClient {
	return v3electionpb.NewElectionClient(m.Client().ActiveConnection())
}

func grant(t *testing.T, c *clientv3.Client, ttl int64) int64 {
	t.Helper()
	resp, err := c.Grant(t.Context(), ttl)
	must(t, err)
	return int64(resp.ID)
}

func count(t *testing.T, c *clientv3.Client, prefix string) int {
	t.Helper()
	resp, err := c.Get(t.Context(), prefix, clientv3.WithPrefix())
	must(t, err)
	return len(resp.Kvs)
}

func wantText(t *testing.T, what string, err error, want string) {
	t.Helper()
	if got := status.Convert(err).Message(); got != want {
		t.Fatalf("%s: %q, want %q", what, got, want)
	}
}

// Fifty callers on all members compete for the same lock. Each caller acquires the lock once, in the order of arrival,
// and no two callers hold it at the same time.
//
// Package tests/e2e checks that users of the locks in etcd's client library wait in the same queue.
func TestLockIsHeldInOrder(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		const callers = 50
		holders, order, errs := 0, make(chan int, callers), make(chan error, callers)
		hold := func(i int) {
			if holders++; holders != 1 { // without the lock, this would be a data race under -race
				errs <- fmt.Errorf("%d holders", holders)
			}
			order <- i
			time.Sleep(time.Second)
			holders--
		}
		leases := make([]int64, callers)
		for i := range leases {
			leases[i] = grant(t, c.Client(), 600)
		}
		for i, lease := range leases {
			m := c.Member(i % 3)
			go func() {
				got, err := locks(m).Lock(t.Context(), &v3lockpb.LockRequest{Name: []byte("l"), Lease: lease})
				if err == nil {
					hold(i)
					_, err = locks(m).Unlock(t.Context(), &v3lockpb.UnlockRequest{Key: got.Key})
				}
				errs <- err
			}()
			time.Sleep(10 * time.Millisecond) // so that the callers queue up in this order
		}
		for i := range callers {
			must(t, <-errs)
			if got := <-order; got != i {
				t.Fatalf("caller %d acquired the lock, want caller %d", got, i)
			}
		}
	})
}

// The lock passes to the next waiting caller when the lease of its holder expires. Callers that have cancelled or whose
// lease has expired are skipped.
func TestLockOfThoseWhoAreGone(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		lock := func(ctx context.Context, lease int64) chan error {
			done := make(chan error, 1)
			go func() {
				_, err := locks(c.Member(1)).Lock(ctx, &v3lockpb.LockRequest{Name: []byte("l"), Lease: lease})
				done <- err
			}()
			synctest.Wait()
			time.Sleep(10 * time.Millisecond)
			return done
		}
		if err := <-lock(t.Context(), 0); err != nil { // with the default lease of 60 s
			t.Fatal(err)
		}
		start := time.Now()
		gone, leave := context.WithCancel(t.Context())
		left := lock(gone, grant(t, c.Client(), 600))
		expired := lock(t.Context(), grant(t, c.Client(), 10))
		next := lock(t.Context(), grant(t, c.Client(), 600))
		if n := count(t, c.Client(), "l/"); n != 4 {
			t.Fatalf("%d keys in the queue", n)
		}
		leave()
		wantText(t, "a cancelled caller", <-left, "context canceled")
		time.Sleep(time.Second)
		if n := count(t, c.Client(), "l/"); n != 3 {
			t.Fatalf("%d keys in the queue after one caller cancelled", n)
		}
		wantText(t, "an expired lease", <-expired, "mutex: session is expired")
		if took := time.Since(start); took > 20*time.Second {
			t.Errorf("the caller learned of the expired lease only after %v", took)
		}
		must(t, <-next)
		if took := time.Since(start); took < 55*time.Second || took > 75*time.Second {
			t.Errorf("the lease of 60 s held the lock for %v", took)
		}
		_, err := locks(c.Member(0)).Lock(t.Context(), &v3lockpb.LockRequest{Name: []byte("l"), Lease: 12345})
		wantText(t, "an unknown lease", err, "etcdserver: requested lease not found")
	})
}

// An election from the first campaign to the second leader, as seen by the candidates and by an observer.
func TestElection(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		seen := make(chan string, 100)
		stream, err := elections(c.Member(0)).Observe(ctx, &v3electionpb.LeaderRequest{Name: []byte("e")})
		must(t, err)
		go func() {
			for {
				resp, err := stream.Recv()
				if err != nil {
					close(seen)
					return
				}
				seen <- string(resp.Kv.Value)
			}
		}()
		// Wait until the observer has started. If it started after the campaigns, it would receive only the latest value.
		time.Sleep(time.Second)
		e := elections(c.Member(1))
		_, err = e.Leader(ctx, &v3electionpb.LeaderRequest{Name: []byte("e")})
		wantText(t, "leader before any campaign", err, "election: no leader")

		first, err := e.Campaign(ctx, &v3electionpb.CampaignRequest{Name: []byte("e"), Lease: grant(t, c.Client(), 600), Value: []byte("a")})
		must(t, err)
		again, err := e.Campaign(ctx, &v3electionpb.CampaignRequest{Name: []byte("e"), Lease: first.Leader.Lease, Value: []byte("b")})
		if err != nil || again.Leader.Rev != first.Leader.Rev {
			t.Fatalf("campaign of the leader: %v, %v", again, err)
		}
		second := make(chan error, 1)
		lease := grant(t, c.Client(), 600)
		go func() {
			_, err := elections(c.Member(2)).Campaign(ctx, &v3electionpb.CampaignRequest{Name: []byte("e"), Lease: lease, Value: []byte("c")})
			second <- err
		}()
		synctest.Wait()
		time.Sleep(time.Second)
		// A candidate whose lease expires while it waits never becomes the leader.
		third := make(chan error, 1)
		go func() {
			_, err := e.Campaign(ctx, &v3electionpb.CampaignRequest{Name: []byte("e"), Lease: grant(t, c.Client(), 10), Value: []byte("d")})
			third <- err
		}()
		wantText(t, "an expired lease", <-third, "election: not leader")
		if _, err := e.Proclaim(ctx, &v3electionpb.ProclaimRequest{Leader: first.Leader, Value: []byte("e")}); err != nil {
			t.Fatal(err)
		}
		if _, err := e.Resign(ctx, &v3electionpb.ResignRequest{Leader: first.Leader}); err != nil {
			t.Fatal(err)
		}
		must(t, <-second)
		_, err = e.Proclaim(ctx, &v3electionpb.ProclaimRequest{Leader: first.Leader, Value: []byte("f")})
		wantText(t, "proclaim after resigning", err, "election: not leader")
		leader, err := e.Leader(ctx, &v3electionpb.LeaderRequest{Name: []byte("e")})
		if err != nil || leader.Kv.Lease != lease {
			t.Fatalf("leader %v, %v, want the one with lease %x", leader, err, lease)
		}
		time.Sleep(time.Second)
		for _, want := range []string{"a", "b", "e", "c"} {
			if got := <-seen; got != want {
				t.Errorf("observed %q, want %q", got, want)
			}
		}
	})
}

// Users can use locks and elections only where they may read and write keys.
func TestQueuesOfUsers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cheapPasswords())
		enableUsers(t, c)
		m := c.Member(0)
		ann := login(t, m, "ann", "apw")
		got, err := locks(m).Lock(ann, &v3lockpb.LockRequest{Name: []byte("ann/l")})
		must(t, err)
		ctx, leave := context.WithCancel(ann)
		waiting := make(chan error, 1)
		go func() {
			_, err := locks(m).Lock(ctx, &v3lockpb.LockRequest{Name: []byte("ann/l")})
			waiting <- err
		}()
		time.Sleep(time.Second)
		leave()
		<-waiting
		time.Sleep(time.Second)
		queued, err := plain(m).Range(ann, &pb.RangeRequest{Key: []byte("ann/l/"), RangeEnd: []byte("ann/l0")})
		if err != nil || queued.Count != 1 {
			t.Errorf("queue after the waiting user cancelled: %v, %v", queued, err)
		}
		if _, err := locks(m).Unlock(ann, &v3lockpb.UnlockRequest{Key: got.Key}); err != nil {
			t.Error(err)
		}
		_, err = locks(m).Lock(ann, &v3lockpb.LockRequest{Name: []byte("bob/l")})
		wantText(t, "a lock without permission", err, "etcdserver: permission denied")
		_, err = locks(m).Unlock(ann, &v3lockpb.UnlockRequest{Key: []byte("bob/l/1")})
		wantText(t, "an unlock without permission", err, "etcdserver: permission denied")
		_, err = elections(m).Campaign(ann, &v3electionpb.CampaignRequest{Name: []byte("bob/l")})
		wantText(t, "an election without permission", err, "etcdserver: permission denied")
		_, err = locks(m).Lock(t.Context(), &v3lockpb.LockRequest{Name: []byte("ann/l")})
		wantText(t, "a lock without a user", err, "etcdserver: user name is empty")
		stream, err := elections(m).Observe(ann, &v3electionpb.LeaderRequest{Name: []byte("bob/l")})
		if err == nil {
			_, err = stream.Recv()
		}
		wantText(t, "observing an election without permission", err, "election: observe closed early")
	})
}

// A caller gives up while its key is being created. Nobody would delete the key, so it must not stay in the queue.
func TestCallersWhoGiveUpEarlyLeaveTheQueue(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		lease := grant(t, c.Client(), 600)
		held, err := locks(c.Member(0)).Lock(t.Context(), &v3lockpb.LockRequest{Name: []byte("held"), Lease: lease})
		must(t, err)
		led, err := elections(c.Member(0)).Campaign(t.Context(), &v3electionpb.CampaignRequest{Name: []byte("led"), Lease: lease})
		must(t, err)
		for _, m := range c.Members() {
			m.SlowDisk(300 * time.Millisecond)
		}
		for what, call := range map[string]func(ctx context.Context) error{
			"lock": func(ctx context.Context) error {
				_, err := locks(c.Member(0)).Lock(ctx, &v3lockpb.LockRequest{Name: []byte("new"), Lease: lease})
				return err
			},
			"election": func(ctx context.Context) error {
				_, err := elections(c.Member(0)).Campaign(ctx, &v3electionpb.CampaignRequest{Name: []byte("new"), Lease: lease})
				return err
			},
			"lock that the caller holds": func(ctx context.Context) error {
				_, err := locks(c.Member(0)).Lock(ctx, &v3lockpb.LockRequest{Name: []byte("held"), Lease: lease})
				return err
			},
			"election that the caller has won": func(ctx context.Context) error {
				request := &v3electionpb.CampaignRequest{Name: []byte("led"), Lease: lease, Value: []byte("new")}
				_, err := elections(c.Member(0)).Campaign(ctx, request)
				return err
			},
		} {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			if err := call(ctx); status.Code(err) != codes.DeadlineExceeded {
				t.Errorf("%s: %v", what, err)
			}
			cancel()
			time.Sleep(5 * time.Second)
			if n := count(t, c.Client(), "new/"); n != 0 {
				t.Errorf("%s: there are %d keys in the queue", what, n)
			}
		}
		for _, key := range [][]byte{held.Key, led.Leader.Key} {
			if got, err := c.Client().Get(t.Context(), string(key)); err != nil || got.Count != 1 {
				t.Errorf("%s, which the caller held before: %v, %v", key, got, err)
			}
		}
	})
}

// A client waits on a member that is then partitioned, gives up, and repeats its call on another member. Whenever the
// first member returns, the client must keep its place.
func TestRepeatedCallKeepsItsKey(t *testing.T) {
	calls := map[string]func(ctx context.Context, m *cluster.Member, lease int64) error{
		"Lock": func(ctx context.Context, m *cluster.Member, lease int64) error {
			_, err := locks(m).Lock(ctx, &v3lockpb.LockRequest{Name: []byte("q"), Lease: lease})
			return err
		},
		"Campaign": func(ctx context.Context, m *cluster.Member, lease int64) error {
			request := &v3electionpb.CampaignRequest{Name: []byte("q"), Lease: lease, Value: []byte("v")}
			_, err := elections(m).Campaign(ctx, request)
			return err
		},
	}
	for name, call := range calls {
		for _, returns := range []string{"before the grant", "after the grant"} {
			t.Run(name+", "+returns, func(t *testing.T) {
				virtual.Test(t, func(t *testing.T) {
					c := cluster.Start(t)
					leader, first := c.Leader(), c.Follower()
					c.Put("q/holder", "")
					lease, results := grant(t, c.Client(), 600), make(chan error, 1)
					abandoned, giveUp := context.WithCancel(t.Context())
					go func() { results <- call(abandoned, first, lease) }()
					time.Sleep(time.Second)
					c.Partition(first)
					giveUp()
					<-results
					go func() { results <- call(t.Context(), leader, lease) }()
					time.Sleep(100 * time.Millisecond)
					if returns == "before the grant" {
						c.Heal()
						time.Sleep(leaveTime)
					}
					_, err := leader.Client().Delete(t.Context(), "q/holder")
					must(t, err)
					must(t, <-results)
					c.Heal()
					time.Sleep(leaveTime)
					if n := count(t, leader.Client(), "q/"); n != 1 {
						t.Errorf("the queue has %d keys, want that of the holder", n)
					}
				})
			})
		}
	}
}

// leaveTime is longer than a member tries to delete the key of a call that has ended.
const leaveTime = 15 * time.Second

// The call that a client has given up may be the last one to reach the log. It must not delete a key that the other
// call has been granted, but only one that still waits.
func TestLateCallLeavesTheHolderAlone(t *testing.T) {
	for _, granted := range []bool{true, false} {
		virtual.Test(t, func(t *testing.T) {
			c := cluster.Start(t)
			leader, late := c.Leader(), c.Follower()
			c.Put("q/holder", "")
			request := &v3lockpb.LockRequest{Name: []byte("q"), Lease: grant(t, c.Client(), 600)}
			abandoned, giveUp := context.WithCancel(t.Context())
			defer giveUp()
			result := make(chan error, 1)
			go func() {
				_, err := locks(leader).Lock(t.Context(), request)
				result <- err
			}()
			time.Sleep(time.Second)
			go func() { _, _ = locks(late).Lock(abandoned, request) }()
			time.Sleep(time.Second)
			c.Partition(late)
			if granted {
				_, err := leader.Client().Delete(t.Context(), "q/holder")
				must(t, err)
				must(t, <-result)
			}
			giveUp()
			time.Sleep(100 * time.Millisecond)
			c.Heal()
			time.Sleep(leaveTime)
			if n := count(t, leader.Client(), fmt.Sprintf("q/%x", request.Lease)); (n == 1) != granted {
				t.Errorf("granted is %v, and the lease has %d keys", granted, n)
			}
		})
	}
}

// A caller that waits outlives its token, but not its user or its permission. If it fails, it leaves no key behind.
func TestWaiterLosesAccess(t *testing.T) {
	const denied = "etcdserver: permission denied"
	for loss, want := range map[string]string{"token": "", "write": denied, "user": denied} {
		virtual.Test(t, func(t *testing.T) {
			c := cluster.Start(t, cluster.Members(1), cheapPasswords(),
				cluster.Configure(func(cfg *config.Config) { cfg.AuthTokenTTLSeconds = 5 }))
			c.Put("ann/lock/holder", "")
			c.Put("ann/election/holder", "")
			enableUsers(t, c)
			m, client := c.Member(0), c.Member(0).Client()
			ann, results := login(t, m, "ann", "apw"), make(chan error, 2)
			go func() {
				_, err := locks(m).Lock(ann, &v3lockpb.LockRequest{Name: []byte("ann/lock")})
				results <- err
			}()
			go func() {
				_, err := elections(m).Campaign(ann, &v3electionpb.CampaignRequest{Name: []byte("ann/election")})
				results <- err
			}()
			time.Sleep(20 * time.Second)
			root := login(t, m, "root", "rpw")
			do := func(_ any, err error) { t.Helper(); must(t, err) }
			switch loss {
			case "write":
				do(client.RoleGrantPermission(root, "ann", "ann/", "ann0", clientv3.PermissionType(clientv3.PermRead)))
			case "user":
				do(client.UserDelete(root, "ann"))
				do(client.UserAdd(root, "ann", "other"))
				do(client.UserGrantRole(root, "ann", "ann"))
			}
			for _, holder := range []string{"ann/lock/holder", "ann/election/holder"} {
				do(client.Delete(root, holder))
				wantText(t, "after the loss of the "+loss, <-results, want)
			}
			left, err := client.Get(root, "ann/", clientv3.WithPrefix())
			if err != nil || (left.Count == 0) != (want == denied) {
				t.Errorf("after the loss of the %s, the queues have %v, %v", loss, left, err)
			}
		})
	}
}
