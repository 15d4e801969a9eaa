package engine

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/server/config"
)

// keepAlive writes a key with a lease that the client keeps alive, and returns once the first renewal has been answered.
func keepAlive(t *testing.T, client *clientv3.Client, key string) clientv3.LeaseID {
	t.Helper()
	lease, err := client.Grant(request(t), 10)
	if err != nil {
		t.Fatal(err)
	}
	put(t, client, key, clientv3.WithLease(lease.ID))
	kept, err := client.KeepAlive(t.Context(), lease.ID)
	if err != nil {
		t.Fatal(err)
	}
	if <-kept == nil {
		t.Fatal("the lease was not renewed")
	}
	return lease.ID
}

// TestClientEndsAfterKill kills a member and then ends one of its clients, before the client has renewed its lease through another member.
// This lease must expire. The leases of the member's other clients must survive.
func TestClientEndsAfterKill(t *testing.T) {
	c, _ := start(t, nil)
	for round := range 12 {
		stays, ends := connect(t, c), connect(t, c)
		for key, client := range map[string]*clientv3.Client{"stays": stays, "ends": ends} {
			lease := clientv3.WithLease(keepAlive(t, client, key))
			for used := map[uint64]bool{}; len(used) < 3; { // each put goes to another member
				used[must(client.Put(request(t), key, "", lease)).Header.MemberId] = true
			}
		}
		victim := round%3 + 1
		do(t, c, fmt.Sprint("kill ", victim))
		ends.Close()
		do(t, c, "advance 1m")
		if n := count(t, stays, "stays"); n != 1 {
			t.Errorf("round %d: the lease of a connected client has expired", round)
		}
		if n := count(t, stays, "ends"); n != 0 {
			t.Errorf("round %d: the lease of a client that has ended was renewed", round)
		}
		do(t, c, fmt.Sprint("start ", victim))
		stays.Close()
	}
}

// TestClientMovesAfterKill kills the only member to which a client was connected. The client must keep its lease through another member.
// When the client ends, the lease must expire.
func TestClientMovesAfterKill(t *testing.T) {
	c, _ := start(t, patiently)
	client := connectTo(t, c, 1)
	keepAlive(t, client, "a")
	client.SetEndpoints(c.Endpoints()...)
	do(t, c, "kill 1")
	do(t, c, "advance 1m")
	if n := count(t, client, "a"); n != 1 {
		t.Error("the lease of a connected client has expired")
	}
	client.Close()
	do(t, c, "advance 1m")
	if n := count(t, connectTo(t, c, 2), "a"); n != 0 {
		t.Error("the lease of a client that has ended was renewed")
	}
}

// TestLeaseDuringOutage checks that a lease with a TTL of 10 s survives only if its client could have renewed it.
func TestLeaseDuringOutage(t *testing.T) {
	for steps, want := range map[string]int64{
		"cut 3; advance 20s":                   1,
		"cut 2; advance 5s":                    1,
		"cut 2; advance 20s":                   0,
		"pause 3; advance 20s; resume 3":       1,
		"pause 2; advance 20s; resume 2":       0,
		"kill 1; advance 20s":                  1,
		"kill 1; kill 3; advance 2s; start 1":  1,
		"kill 1; kill 3; advance 20s; start 1": 0,
		"slow-link 1 2 400ms; advance 20s":     1,
		"defrag member=2 by=5s; advance 6s":    1,
		"defrag member=2 by=20s; advance 21s":  0,
		"isolate a; advance 5s":                1,
		"disconnect a; advance 5s":             1,
		"restart 2":                            1,
	} {
		t.Run(steps, func(t *testing.T) {
			c, _ := start(t, func(s *Settings) { frozenPatiently(s); s.LikeEtcd = true })
			do(t, c, "lead 1")
			client := dial(t, strings.Split(do(t, c, "client a"), ",")[1])
			keepAlive(t, client, "kept")
			for line := range strings.SplitSeq(steps+"; heal; advance 30s", "; ") {
				do(t, c, line)
			}
			if got := count(t, connectTo(t, c, 2), "kept"); got != want {
				t.Errorf("%d keys, want %d\n%s", got, want, do(t, c, "timeline"))
			}
		})
	}
}

func TestRenewalNeedsPermission(t *testing.T) {
	c, admin := start(t, func(s *Settings) { s.Speed, s.Configure = 0, func(c *config.Config) { c.BcryptCost = 4 } })
	ctx := request(t)
	for _, user := range []string{"root", "app"} {
		must(admin.UserAdd(ctx, user, "x"))
		must(admin.UserGrantRole(ctx, user, "root"))
	}
	must(admin.AuthEnable(ctx))
	login := func(user string) *clientv3.Client {
		cfg := clientv3.Config{Endpoints: c.Endpoints(), Username: user, Password: "x", DialTimeout: dialTimeout}
		client := must(clientv3.New(cfg))
		t.Cleanup(func() { client.Close() })
		return client
	}
	keepAlive(t, login("app"), "kept")
	if do(t, c, "advance 1m"); count(t, login("root"), "kept") != 1 {
		t.Error("the lease has expired")
	}
	must(login("root").UserRevokeRole(ctx, "app", "root"))
	if do(t, c, "advance 1m"); count(t, login("root"), "kept") != 0 {
		t.Error("the lease was renewed for a user who may not renew it")
	}
}

// TestClientOfPausedMemberEnds closes a connection as the end of a process does. Client.Close would announce the end with a GOAWAY frame.
func TestClientOfPausedMemberEnds(t *testing.T) {
	c, _ := start(t, frozen)
	conn := must(net.Dial("tcp", c.Endpoints()[0]))
	client := must(clientv3.New(clientv3.Config{Endpoints: c.Endpoints()[:1], DialTimeout: dialTimeout, DialOptions: []grpc.DialOption{
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return conn, nil }),
	}}))
	defer client.Close()
	keepAlive(t, client, "a")
	do(t, c, "pause 1")
	conn.Close()
	do(t, c, "advance 30s")
	if count(t, connectTo(t, c, 2), "a") != 0 {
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
	c, other := start(t, frozen)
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
		client, err := clientv3.New(clientv3.Config{Endpoints: c.Endpoints()[:1], DialTimeout: dialTimeout, DialOptions: []grpc.DialOption{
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
		do(t, c, "advance 12s")
		if count(t, other, name) != 0 {
			t.Errorf("the lease was renewed after the end of the %s", name)
		}
	}
}

// TestLeases checks which leases survive the command "advance".
func TestLeases(t *testing.T) {
	for _, strict := range []bool{false, true} {
		t.Run(fmt.Sprint("strict=", strict), func(t *testing.T) {
			c, client := start(t, func(s *Settings) { patiently(s); s.StrictLeases = strict })
			other := connect(t, c)
			keep := func(client *clientv3.Client, key string, keeps bool) {
				lease, err := client.Grant(request(t), 10)
				if err != nil {
					t.Fatal(err)
				}
				put(t, client, key, clientv3.WithLease(lease.ID))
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
			do(t, c, "advance 1m")
			want := map[string]int64{"kept": 1, "left": 0, "disconnected": 1}
			if strict {
				want = map[string]int64{}
			}
			for _, key := range []string{"kept", "left", "disconnected"} {
				if got := count(t, client, key); got != want[key] {
					t.Errorf("%s: %d keys, want %d", key, got, want[key])
				}
			}
			if strict {
				return
			}
			other.Close()
			do(t, c, "advance until=key-gone key=disconnected")
			do(t, c, "kill 1")
			do(t, c, "advance 1m")
			if count(t, client, "kept") != 1 {
				t.Error("the lease of a connected client has expired after a member was killed")
			}
		})
	}
}
