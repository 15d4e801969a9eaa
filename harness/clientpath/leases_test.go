package clientpath_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/config"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// keepAlive writes a key with a lease that the client keeps alive, and returns once the first renewal has been answered.
func keepAlive(t *testing.T, client *clientv3.Client, key string) clientv3.LeaseID {
	t.Helper()
	id, _ := keepAliveFor(t, client, key, 10)
	return id
}

// keepAliveFor is keepAlive with a TTL in seconds. The client closes the channel when it has given the lease up.
func keepAliveFor(t *testing.T, client *clientv3.Client, key string, ttl int64) (clientv3.LeaseID, <-chan struct{}) {
	t.Helper()
	lease, err := client.Grant(Request(t), ttl)
	if err != nil {
		t.Fatal(err)
	}
	Put(t, client, key, clientv3.WithLease(lease.ID))
	kept, err := client.KeepAlive(t.Context(), lease.ID)
	if err != nil {
		t.Fatal(err)
	}
	if <-kept == nil {
		t.Fatal("the lease was not renewed")
	}
	lost := make(chan struct{})
	go func() {
		defer close(lost)
		for range kept {
		}
	}()
	return lease.ID, lost
}

// renewOnce renews a lease through a stream that stays open, so that the stand-in continues the renewals. With
// keepAliveFor, the client would give the lease up if a busy machine delayed an answer for a TTL of real time.
func renewOnce(t *testing.T, client *clientv3.Client, lease clientv3.LeaseID) etcdserverpb.Lease_LeaseKeepAliveClient {
	stream := Must(etcdserverpb.NewLeaseClient(client.ActiveConnection()).LeaseKeepAlive(t.Context()))
	_ = stream.Send(&etcdserverpb.LeaseKeepAliveRequest{ID: int64(lease)}) // Recv returns the error
	Must(stream.Recv())
	return stream
}

// TestClientMovesAfterKill kills the only member to which a client was connected. The client must keep its lease through another member.
// When the client ends, the lease must expire.
func TestClientMovesAfterKill(t *testing.T) {
	longrun.Only(t)
	t.Parallel()
	c, _ := Start(t, FrozenPatiently)
	client := ConnectTo(t, c, 1)
	keepAliveFor(t, client, "a", 30)
	client.SetEndpoints(c.Endpoints()...)
	Do(t, c, "kill 1")
	Do(t, c, "advance 1m")
	if n := Count(t, client, "a"); n != 1 {
		t.Error("the lease of a connected client has expired")
	}
	client.Close()
	Do(t, c, "advance 1m")
	if n := Count(t, ConnectTo(t, c, 2), "a"); n != 0 {
		t.Error("the lease of a client that has ended was renewed")
	}
}

// TestLeaseDuringOutage checks that a lease survives only if its client could have renewed it, that the client knows of
// a loss, and that the clock slows down only for a fault that touches the client. The client uses m2, and m1 leads.
func TestLeaseDuringOutage(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	// The cases mostly wait, so they all run at once. But their starts can delay the rest of the process for longer
	// than a short TTL, so this test does not run in parallel with others.
	var cases sync.WaitGroup
	defer cases.Wait()
	for steps, want := range map[string]struct{ kept, slows bool }{
		"cut 3; advance 20s":                  {true, false},
		"pause 3; advance 20s; resume 3":      {true, false},
		"isolate a; advance 5s":               {true, true},
		"cut 2; advance 2s":                   {true, true},
		"kill 1; advance 20s":                 {true, true},
		"kill 1; kill 3; advance 2s; start 1": {true, true},
		"slow-link 1 2 400ms; advance 20s":    {true, true},
		"defrag member=2 by=2s; advance 3s":   {true, true},
		"disconnect a; advance 5s":            {true, true},
		"restart 2":                           {true, true},
		"isolate a; advance 1m":               {false, true},
		"disconnect a; advance 1m":            {false, true},
		"cut 2; advance 1m":                   {false, true},
		"pause 2; advance 1m; resume 2":       {false, true},
		"kill 1; kill 3; advance 1m; start 1": {false, true},
		"defrag member=2 by=20s; advance 21s": {false, true},
		"restore; advance 1m":                 {false, true},
	} {
		cases.Go(func() {
			t.Run(steps, func(t *testing.T) {
				c, _ := Start(t, func(s *engine.Settings) { FrozenPatiently(s); s.LikeEtcd = true })
				Do(t, c, "lead 1")
				Do(t, c, "snapshot")
				client := Dial(t, strings.Split(Do(t, c, "client a"), ",")[1])
				// The long TTL leaves room for a busy machine, and the short one saves time.
				_, lost := keepAliveFor(t, client, "kept", map[bool]int64{true: 30, false: 6}[want.kept])
				for line := range strings.SplitSeq(steps, "; ") {
					Do(t, c, line)
				}
				told := routine.Closed(lost)
				Do(t, c, "heal")
				Do(t, c, "advance 2m")
				kept, timeline := Count(t, ConnectTo(t, c, 2), "kept") == 1, Do(t, c, "timeline")
				if kept != want.kept || told == kept || strings.Contains(timeline, "slows the clock") != want.slows {
					t.Errorf("kept: %v, told of a loss: %v; want %+v\n%s", kept, told, want, timeline)
				}
			})
		})
	}
}

// TestPersistentClient lets a client try to renew its lease for longer than the clock follows real time. A new leader
// gives each lease a whole TTL, so the client keeps it.
func TestPersistentClient(t *testing.T) {
	longrun.Only(t)
	t.Parallel()
	c, _ := Start(t, FrozenLikeEtcd)
	Do(t, c, "lead 1")
	client := Dial(t, strings.Split(Do(t, c, "client a keep=granted"), ",")[1])
	lease := Must(client.Grant(Request(t), 4)).ID
	Put(t, client, "a", clientv3.WithLease(lease))
	go func() {
		for routine.Sleep(t.Context(), 100*time.Millisecond) == nil {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if stream, err := etcdserverpb.NewLeaseClient(client.ActiveConnection()).LeaseKeepAlive(ctx); err == nil {
				_ = stream.Send(&etcdserverpb.LeaseKeepAliveRequest{ID: int64(lease)})
				_, _ = stream.Recv() // the client ignores the result
			}
			cancel()
		}
	}()
	for _, line := range []string{"kill 1", "kill 3", "advance 1m", "start 1", "advance 1m"} {
		Do(t, c, line)
	}
	if Count(t, client, "a") != 1 {
		t.Error(Do(t, c, "timeline"))
	}
}

// TestClientTriesInOneStream lets a client send renewals for two TTLs to a member that does not read them, as npm's
// etcd3 does. The clock must follow real time until the client gives up.
func TestClientTriesInOneStream(t *testing.T) {
	longrun.Only(t)
	t.Parallel()
	const ttl = 5
	c, _ := Start(t, FrozenLikeEtcd)
	Do(t, c, "lead 2")
	client := Dial(t, strings.Split(Do(t, c, "client a"), ",")[0])
	lease := Must(client.Grant(Request(t), ttl)).ID
	stream := renewOnce(t, client, lease)
	renewal := &etcdserverpb.LeaseKeepAliveRequest{ID: int64(lease)}
	Do(t, c, "defrag member=1 by=2m")
	trying, giveUp := context.WithTimeout(t.Context(), 2*ttl*time.Second)
	defer giveUp()
	go func() {
		for routine.Sleep(trying, 100*time.Millisecond) == nil {
			_ = stream.Send(renewal) // the client only looks at its clock
		}
	}()
	Do(t, c, "advance 1m")
	if trying.Err() == nil {
		t.Errorf("time has jumped while the client was still trying\n%s", Do(t, c, "timeline"))
	}
}

func TestBreakIsTooLong(t *testing.T) {
	c, _ := Start(t, func(s *engine.Settings) { Frozen(s); s.LongestAdvance = 200 * time.Millisecond })
	keepAliveFor(t, Dial(t, strings.Split(Do(t, c, "client a"), ",")[0]), "a", 3600)
	Do(t, c, "kill 1")
	_, err := Try(t, c, "advance 2h")
	var refusal *verbs.Error
	if !errors.As(err, &refusal) || refusal.Code != http.StatusConflict ||
		!strings.Contains(refusal.Message, "to m1 has broken, and its TTL is 1h0m0s") {
		t.Errorf("the error is %v", err)
	}
	Do(t, c, "crash a")
	Do(t, c, "advance 10s")
}

// TestRequestDuringBreak checks that a request which moves a frozen clock does not take the client's time to act.
func TestRequestDuringBreak(t *testing.T) {
	t.Parallel()
	c, _ := Start(t, FrozenLikeEtcd)
	Do(t, c, "lead 2")
	client := ConnectTo(t, c, 1)
	keepAliveFor(t, client, "a", 6)
	Do(t, c, "kill 1")
	Do(t, c, "fail late by=8s")
	client.SetEndpoints(c.Endpoints()...)
	other := ConnectTo(t, c, 2)
	Put(t, other, "late")
	if Count(t, other, "a") != 1 {
		t.Error(Do(t, c, "timeline"))
	}
}

// TestSilentClientInRealTime checks that nobody renews for a client while the clock follows real time.
func TestSilentClientInRealTime(t *testing.T) {
	t.Parallel()
	c, other := Start(t, func(s *engine.Settings) { s.Members = 1 })
	lease := Must(Named(t, c, "a keep=granted").Grant(Request(t), 2)).ID
	for ctx := Request(t); Must(other.TimeToLive(ctx, lease)).TTL >= 0; {
		time.Sleep(100 * time.Millisecond)
	}
}

func TestRenewalNeedsPermission(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	t.Parallel()
	c, admin := Start(t, func(s *engine.Settings) { s.Speed, s.Configure = 0, func(c *config.Config) { c.BcryptCost = 4 } })
	ctx := Request(t)
	for _, user := range []string{"root", "app"} {
		Must(admin.UserAdd(ctx, user, "x"))
		Must(admin.UserGrantRole(ctx, user, "root"))
	}
	Must(admin.AuthEnable(ctx))
	login := func(user string) *clientv3.Client {
		cfg := clientv3.Config{Endpoints: c.Endpoints(), Username: user, Password: "x", DialTimeout: DialTimeout}
		client := Must(clientv3.New(cfg))
		t.Cleanup(func() { client.Close() })
		return client
	}
	app := login("app")
	lease := Must(app.Grant(ctx, 4)).ID
	Put(t, app, "kept", clientv3.WithLease(lease))
	renewOnce(t, app, lease)
	if Do(t, c, "advance 1m"); Count(t, login("root"), "kept") != 1 {
		t.Errorf("the lease has expired\n%s", Do(t, c, "timeline"))
	}
	Must(login("root").UserRevokeRole(ctx, "app", "root"))
	if Do(t, c, "advance 1m"); Count(t, login("root"), "kept") != 0 {
		t.Error("the lease was renewed for a user who may not renew it")
	}
}

// TestClientOfPausedMemberEnds closes a connection as the end of a process does. Client.Close would announce the end with a GOAWAY frame.
func TestClientOfPausedMemberEnds(t *testing.T) {
	c, _ := Start(t, Frozen)
	conn := Must(net.Dial("tcp", c.Endpoints()[0]))
	client := Must(clientv3.New(clientv3.Config{Endpoints: c.Endpoints()[:1], DialTimeout: DialTimeout, DialOptions: []grpc.DialOption{
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return conn, nil }),
	}}))
	defer client.Close()
	keepAlive(t, client, "a")
	Do(t, c, "pause 1")
	conn.Close()
	Do(t, c, "advance 30s")
	if Count(t, ConnectTo(t, c, 2), "a") != 0 {
		t.Error("the lease of a client that has ended was renewed")
	}
}

// lateConn is a connection whose writes and whose end arrive late, but in order, like those of a client that writes in the background.
type lateConn struct {
	net.Conn
	queue chan func()
}

func (c lateConn) Write(p []byte) (int, error) {
	data := slices.Clone(p)
	c.queue <- func() { _, _ = c.Conn.Write(data) }
	return len(p), nil
}

func (c lateConn) Close() error {
	c.queue <- func() { c.Conn.Close() }
	return c.SetReadDeadline(time.Now())
}

// TestLateEndOfRenewals checks that the command "advance" does not overtake the end of a stream or of a connection.
func TestLateEndOfRenewals(t *testing.T) {
	c, other := Start(t, Frozen)
	for name, end := range map[string]func(*clientv3.Client) error{
		"stream":     func(client *clientv3.Client) error { return client.Lease.Close() },
		"connection": (*clientv3.Client).Close,
	} {
		queue := make(chan func(), 1000)
		go func() {
			for {
				select {
				case f := <-queue:
					f()
				case <-t.Context().Done():
					return
				}
			}
		}()
		client, err := clientv3.New(clientv3.Config{Endpoints: c.Endpoints()[:1], DialTimeout: DialTimeout, DialOptions: []grpc.DialOption{
			grpc.WithContextDialer(func(_ context.Context, address string) (net.Conn, error) {
				conn, err := net.Dial("tcp", address)
				return lateConn{conn, queue}, err
			}),
		}})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		keepAlive(t, client, name)
		queue <- func() { time.Sleep(200 * time.Millisecond) }
		if err := end(client); err != nil && !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		Do(t, c, "advance 12s")
		if Count(t, other, name) != 0 {
			t.Errorf("the lease was renewed after the end of the %s", name)
		}
	}
}

// TestLeases checks which leases survive the command "advance".
func TestLeases(t *testing.T) {
	t.Parallel()
	for _, strict := range []bool{false, true} {
		t.Run(fmt.Sprint("strict=", strict), func(t *testing.T) {
			c, client := Start(t, func(s *engine.Settings) { Patiently(s); s.StrictLeases = strict })
			other := Connect(t, c)
			keep := func(client *clientv3.Client, key string, keeps bool) {
				lease, err := client.Grant(Request(t), 10)
				if err != nil {
					t.Fatal(err)
				}
				Put(t, client, key, clientv3.WithLease(lease.ID))
				if !keeps {
					return
				}
				kept, err := client.KeepAlive(t.Context(), lease.ID)
				if err != nil {
					t.Fatal(err)
				}
				<-kept
			}
			keep(client, "kept", true)
			keep(client, "left", false)
			keep(other, "disconnected", true)
			Do(t, c, "advance 1m")
			want := map[string]int64{"kept": 1, "left": 0, "disconnected": 1}
			if strict {
				want = map[string]int64{}
			}
			for _, key := range []string{"kept", "left", "disconnected"} {
				if got := Count(t, client, key); got != want[key] {
					t.Errorf("%s: %d keys, want %d", key, got, want[key])
				}
			}
			if strict {
				return
			}
			other.Close()
			Do(t, c, "advance until=key-gone key=disconnected")
			Do(t, c, "kill 1")
			Do(t, c, "advance 1m")
			if Count(t, client, "kept") != 1 {
				t.Error("the lease of a connected client has expired after a member was killed")
			}
		})
	}
}
