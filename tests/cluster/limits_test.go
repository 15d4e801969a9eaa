package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func limit(ctx context.Context, m *cluster.Member, change *schedulepb.SetLimit) error {
	_, err := m.UpkeepClient().SetLimit(ctx, &upkeeppb.SetLimitRequest{Limit: change})
	return err
}

func limitsOf(t *testing.T, ctx context.Context, m *cluster.Member) *upkeeppb.LimitsResponse {
	t.Helper()
	r, err := m.UpkeepClient().Limits(ctx, &upkeeppb.LimitsRequest{})
	must(t, err)
	return r
}

// waitCounted blocks until the existing keys have been counted. Limits on keys and bytes are enforced only after that.
func waitCounted(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	c.Wait("the count of the keys", func() bool {
		for _, use := range limitsOf(t, t.Context(), c.Leader()).Limits {
			if use.Counting {
				return false
			}
		}
		return true
	})
}

func isFull(err error) bool {
	return status.Code(err) == codes.ResourceExhausted && strings.Contains(err.Error(), "is full")
}

// A full prefix refuses writes on every member, including one that was restarted. Other prefixes are not affected, and
// no alarm is raised. Clients on all members together may exceed the limit by a few keys, since each member learns of
// the writes of the others a moment later.
func TestFullPrefixOfCluster(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		ctx := t.Context()
		for n := range 250 {
			c.Put(fmt.Sprint("ci/", n), "v")
		}
		must(t, limit(ctx, c.Follower(), &schedulepb.SetLimit{Prefix: []byte("ci/"), Keys: new(int64(300))}))
		waitCounted(t, c)
		var writing sync.WaitGroup
		for i, m := range c.Members() {
			client := m.Client()
			writing.Go(func() {
				for n := range 100 {
					if _, err := client.Put(ctx, fmt.Sprint("ci/", i, "/", n), "v"); err != nil && !isFull(err) {
						t.Error(err)
					}
				}
			})
		}
		writing.Wait()
		if use := limitsOf(t, ctx, c.Leader()).Limits[0]; use.Keys < 300 || use.Keys > 310 || use.Refused < 100 {
			t.Errorf("the prefix has %d keys, and %d requests were refused: %v", use.Keys, use.Refused, use)
		}
		away := c.Follower()
		away.Restart()
		away.WaitReady()
		waitCounted(t, c)
		for _, m := range c.Members() {
			if _, err := m.Client().Put(ctx, "ci/another", "v"); !isFull(err) {
				t.Errorf("%s: a put to the full prefix: %v", m.Name, err)
			}
			if _, err := m.Client().Put(ctx, "app/"+m.Name, "v"); err != nil {
				t.Errorf("%s: a put to another prefix: %v", m.Name, err)
			}
		}
		if alarms := c.Alarms(); len(alarms) > 0 {
			t.Errorf("alarms: %v", alarms)
		}
	})
}

// A limit on writes per second applies to the whole cluster. A limit on reads per second applies to each member.
func TestRatesOfCluster(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		change := &schedulepb.SetLimit{Prefix: []byte("ci/"), Writes: new(int64(20)), Reads: new(int64(50))}
		must(t, limit(t.Context(), c.Leader(), change))
		const seconds = 20
		const tooMany = 10_000 // without a limit, the clients would never end, because their requests take no virtual time
		count := func(call func(context.Context, *clientv3.Client) error) int64 {
			ctx, cancel := context.WithTimeout(t.Context(), seconds*time.Second)
			defer cancel()
			var done atomic.Int64
			var calling sync.WaitGroup
			for _, m := range c.Members() {
				client := m.Client()
				for range 5 {
					calling.Go(func() {
						for ctx.Err() == nil && done.Load() < tooMany {
							switch err := call(ctx, client); {
							case err == nil:
								done.Add(1)
							case !errors.Is(err, context.DeadlineExceeded) && status.Code(err) != codes.ResourceExhausted:
								t.Error(err)
							}
						}
					})
				}
			}
			calling.Wait()
			return done.Load()
		}
		writes := count(func(ctx context.Context, client *clientv3.Client) error {
			_, err := client.Put(ctx, "ci/k", "v")
			return err
		})
		if want := int64(20 * seconds); writes < want*8/10 || writes > want*13/10 {
			t.Errorf("%d writes in %d seconds, want about %d", writes, seconds, want)
		}
		reads := count(func(ctx context.Context, client *clientv3.Client) error {
			_, err := client.Get(ctx, "ci/k", clientv3.WithSerializable())
			return err
		})
		if want := int64(3 * 50 * seconds); reads < want*9/10 || reads > want*11/10 {
			t.Errorf("%d reads in %d seconds, want about %d", reads, seconds, want)
		}

		// A request whose turn would come too late is refused so early that its client still gets the reason.
		m := c.Leader()
		m.SlowClients(20*time.Millisecond, 0)
		client := m.NewClient()
		defer client.Close()
		queued, leave := context.WithCancel(t.Context())
		var waiting sync.WaitGroup
		defer waiting.Wait()
		defer leave()
		for range 200 {
			waiting.Go(func() { _, _ = client.Put(queued, "ci/k", "v") }) // most of them are canceled
		}
		time.Sleep(time.Second) // until these puts have arrived; they need ten seconds in total
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if _, err := client.Put(ctx, "ci/k", "v"); !strings.Contains(fmt.Sprint(err), `prefix "ci/" is limited to 20 writes per second`) {
			t.Errorf("a put at the end of the queue has ended with %v", err)
		}
	})
}

// A limit on the requests of a user applies to all keys that the user accesses. Only root may read and change limits.
func TestLimitsOfUsers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cheapPasswords())
		enableUsers(t, c)
		m := c.Leader()
		root, ann := login(t, m, "root", "rpw"), login(t, m, "ann", "apw")
		change := &schedulepb.SetLimit{User: "ann", Writes: new(int64(1)), Reads: new(int64(1))}
		if err := limit(ann, m, change); err == nil {
			t.Error("ann could change a limit")
		}
		must(t, limit(root, m, change))
		for name, call := range map[string]func(context.Context) error{
			"put":    func(ctx context.Context) error { _, err := m.Client().Put(ctx, "ann/k", "v"); return err },
			"get":    func(ctx context.Context) error { _, err := m.Client().Get(ctx, "ann/k"); return err },
			"stream": func(ctx context.Context) error { return streamRange(ctx, m, "ann/k") },
			"txn": func(ctx context.Context) error {
				_, err := m.Client().Txn(ctx).Then(clientv3.OpGet("ann/k")).Commit()
				return err
			},
		} {
			for user, limited := range map[context.Context]bool{ann: true, root: false} {
				time.Sleep(2 * time.Second)
				start := time.Now()
				for range 4 {
					if err := call(user); err != nil {
						t.Fatalf("%s: %v", name, err)
					}
				}
				if took := time.Since(start); (took > 2500*time.Millisecond) != limited {
					t.Errorf("%s: four calls took %v; limited: %v", name, took, limited)
				}
			}
		}
		must(t, limit(root, m, &schedulepb.SetLimit{Prefix: []byte("secret/"), Writes: new(int64(1))}))
		// After this put, the limit of one write per second delays all other writes. Requests without permission must not wait.
		if _, err := m.Client().Put(root, "secret/k", "v"); err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		for range 20 {
			if _, err := m.Client().Put(ann, "secret/k", "v"); !errors.Is(err, rpctypes.ErrPermissionDenied) {
				t.Errorf("ann writes to secret/: %v", err)
			}
		}
		if took := time.Since(start); took > 500*time.Millisecond {
			t.Errorf("requests without permission were throttled: they took %v", took)
		}
		use := limitsOf(t, root, m).Limits[0]
		if use.Waited != 12 || use.LastWaited.GetUser() != "ann" {
			t.Errorf("%v", use)
		}
	})
}

// While the log is plain, that is, readable by etcd, some members may run etcd, which enforces no limits. Limits are
// therefore suspended during that time, and cannot be changed.
func TestLimitsInPlainLog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		ctx, m := t.Context(), c.Follower()
		change := &schedulepb.SetLimit{Prefix: []byte("ci/"), Keys: new(int64(1))}
		must(t, limit(ctx, m, change))
		waitCounted(t, c)
		put := func(key string) error { _, err := m.Client().Put(ctx, key, "v"); return err }
		must(t, put("ci/1"))
		plain := func(on bool) {
			t.Helper()
			if _, err := m.UpkeepClient().SetPlainLog(ctx, &upkeeppb.SetPlainLogRequest{Plain: on}); err != nil {
				t.Fatal(err)
			}
		}
		if err := put("ci/2"); !isFull(err) {
			t.Errorf("before: %v", err)
		}
		plain(true)
		if err := put("ci/2"); err != nil {
			t.Errorf("with a plain log: %v", err)
		}
		if r := limitsOf(t, ctx, m); !strings.Contains(r.Suspended, "not enforced") || r.Limits[0].Keys != 2 {
			t.Errorf("with a plain log: %v", r)
		}
		if err := limit(ctx, m, change); status.Code(err) != codes.FailedPrecondition {
			t.Errorf("a change with a plain log: %v", err)
		}
		plain(false)
		if err := put("ci/3"); !isFull(err) {
			t.Errorf("after: %v", err)
		}
	})
}

// streamRange reads a key with RangeStream.
func streamRange(ctx context.Context, m *cluster.Member, key string) error {
	stream, err := pb.NewKVClient(m.Client().ActiveConnection()).RangeStream(ctx, &pb.RangeRequest{Key: []byte(key)})
	for err == nil {
		_, err = stream.Recv()
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// Each limit has labels of its own. With authentication, they are its number in the list, and give no name away.
func TestLabelsOfLimits(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		m, ctx := c.Member(0), t.Context()
		for _, change := range []*schedulepb.SetLimit{
			{Prefix: []byte("acme\xff")}, {Prefix: []byte(`"acme\xff"`)}, {User: "anna"}, {},
		} {
			change.Reads = new(int64(100))
			must(t, limit(ctx, m, change))
		}
		expect := func(labels ...string) {
			t.Helper()
			page := metricsPage(t, c, m)
			for _, l := range labels {
				if !strings.Contains(page, "upkeep_limit_waiting_requests{"+l+"}") {
					t.Errorf("no limit has the labels %s", l)
				}
			}
		}
		expect(`prefix="",user="anna"`, `prefix="",user=""`, fmt.Sprintf(`prefix=%q,user=""`, `"acme\xff"`),
			fmt.Sprintf(`prefix=%q,user=""`, `"\"acme\\xff\""`))
		if list := limitsOf(t, ctx, m).Limits; list[0].Limit.User != "anna" || len(list[1].Limit.Prefix) > 0 {
			t.Fatalf("the list is %v", list)
		}

		_, err := c.Client().UserAdd(ctx, "root", "secret")
		must(t, err)
		_, err = c.Client().UserGrantRole(ctx, "root", "root")
		must(t, err)
		_, err = c.Client().AuthEnable(ctx)
		must(t, err)
		expect(`prefix="",user="#1"`, `prefix="",user=""`, `prefix="#3",user=""`, `prefix="#4",user=""`)
		if page := metricsPage(t, c, m); strings.Contains(page, "anna") || strings.Contains(page, "acme") {
			t.Error("the metrics give a name away")
		}
	})
}
