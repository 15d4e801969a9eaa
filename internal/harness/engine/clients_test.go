package engine

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/harness/clientpath"
	"github.com/upkeep-kv/upkeep/internal/virtualtime"
)

// named returns a client with endpoints of its own. arguments are those of the command "client".
func named(t *testing.T, c *Cluster, arguments string) *clientv3.Client {
	t.Helper()
	return dial(t, strings.Split(do(t, c, "client "+arguments), ",")...)
}

// must returns the result of a call that cannot fail in a working cluster.
func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

// lock takes the lock with the given name, and returns its key. It does not wait for the first renewal of the lease.
func lock(t *testing.T, client *clientv3.Client, name string) string {
	t.Helper()
	mutex := concurrency.NewMutex(must(concurrency.NewSession(client, concurrency.WithTTL(10))), name)
	if err := mutex.Lock(request(t)); err != nil {
		t.Fatal(err)
	}
	return mutex.Key()
}

// refused checks that a command fails with an error that contains a text.
func refused(t *testing.T, c *Cluster, line, want string) {
	t.Helper()
	if said, err := try(t, c, line); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%s: %q, %v; want an error with %q", line, said, err, want)
	}
}

// unanswered checks that a client gets no answer.
func unanswered(t *testing.T, client *clientv3.Client) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := client.Get(ctx, "unanswered"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a read has ended with %v", err)
	}
}

func TestCrash(t *testing.T) {
	c, other := start(t, frozenPatiently)
	for _, crash := range []string{"crash a", "crash owner=locks/a", "crash ENDPOINT"} {
		a, b := named(t, c, "a"), named(t, c, "b")
		lock(t, a, "locks/a")
		lock(t, b, "locks/b")
		do(t, c, strings.Replace(crash, "ENDPOINT", a.Endpoints()[1], 1))
		unanswered(t, a)
		refused(t, c, "crash a", "has already crashed")
		do(t, c, "advance 12s")
		if count(t, other, "locks/a") != 0 || count(t, b, "locks/b") != 1 {
			t.Errorf("after %s, the wrong locks are held", crash)
		}
		put(t, named(t, c, "a"), "a restarted client gets new endpoints")
		do(t, c, "reset")
		unanswered(t, b)
	}
	put(t, other, "plain")
	refused(t, c, "crash a", `there is no client "a"`)
	refused(t, c, "crash owner=nothing", `there is no key "nothing"`)
	refused(t, c, "crash owner=plain", "has no lease")
}

// TestCrashOfSharedClient checks that only one lease ends, although its client continues to renew it.
func TestCrashOfSharedClient(t *testing.T) {
	c, client := start(t, frozen)
	ends := keepAlive(t, client, "ends")
	keepAlive(t, client, "stays")
	refused(t, c, "isolate owner=ends", "shares its endpoints")
	do(t, c, "crash owner=ends")
	do(t, c, "advance 8s")
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := client.KeepAliveOnce(ctx, ends); err == nil {
		t.Error("a renewal has arrived after the crash")
	}
	do(t, c, "advance 4s")
	if count(t, client, "ends") != 0 || count(t, client, "stays") != 1 {
		t.Error("the wrong leases have expired")
	}
}

func TestIsolatedClient(t *testing.T) {
	c, other := start(t, frozenPatiently)
	a := named(t, c, "a")
	lock(t, a, "lock")
	do(t, c, "isolate owner=lock")
	unanswered(t, a)
	do(t, c, "advance 12s")
	if count(t, other, "lock") != 0 {
		t.Error("the lease of an isolated client was renewed")
	}
	do(t, c, "heal")
	lock(t, a, "lock")
	do(t, c, "advance 30s")
	if count(t, a, "lock") != 1 {
		t.Error("after heal, a lease was not renewed")
	}
}

// TestSecondLease checks that the command "advance" waits for a renewal that etcd's client sends only half a second after the grant.
func TestSecondLease(t *testing.T) {
	if clientpath.SlowRenewal <= 500*time.Millisecond {
		t.Errorf("the command usually waits only %v", clientpath.SlowRenewal)
	}
	c, _ := start(t, frozenPatiently)
	a := named(t, c, "a")
	keepAlive(t, a, "locks/first")
	lock(t, a, "locks/second")
	do(t, c, "advance 1m")
	if n := count(t, a, "locks/"); n != 2 {
		t.Errorf("%d of 2 leases have survived", n)
	}
}

// TestLateFirstRenewal checks that the command "advance" waits for etcd's client if a busy machine delays its first renewal.
func TestLateFirstRenewal(t *testing.T) {
	c, _ := start(t, frozen)
	a := named(t, c, "a")
	begin := virtualtime.Real()
	lease := must(a.Grant(request(t), 10)).ID
	time.Sleep(clientpath.SlowRenewal / 10)
	// The test itself may be delayed for longer than the command has to wait.
	if !c.path.Leases.ExpectsRenewal() && virtualtime.Real()-begin < clientpath.SlowRenewal {
		t.Error("the command would not wait for the first renewal")
	}
	must(a.KeepAliveOnce(request(t), lease))
	must(a.Grant(request(t), 10))
	do(t, c, "isolate a")
	if c.path.Leases.ExpectsRenewal() {
		t.Error("the command would wait for a renewal that cannot arrive")
	}
}

func TestIsolatedClientConnects(t *testing.T) {
	c, _ := start(t, frozen)
	a := named(t, c, "a")
	do(t, c, "isolate a")
	impatient := http.Client{Timeout: 300 * time.Millisecond}
	if response, err := impatient.Get("http://" + a.Endpoints()[0] + "/version"); err == nil {
		response.Body.Close()
		t.Error("an isolated client has got an answer")
	}
	do(t, c, "advance 1s")
	do(t, c, "heal")
	put(t, a, "k")
}

func TestKeep(t *testing.T) {
	c, other := start(t, frozen)
	for keep, want := range map[string]int64{"streamed": 0, "renewed": 1, "granted": 2} {
		client := named(t, c, "a keep="+keep)
		for i := range 2 {
			lease := must(client.Grant(request(t), 10)).ID
			put(t, client, fmt.Sprint("k", i), clientv3.WithLease(lease))
			if i == 0 {
				must(client.KeepAliveOnce(request(t), lease))
			}
		}
		do(t, c, "advance 1m")
		if got := count(t, other, "k"); got != want {
			t.Errorf("keep=%s: %d leases have survived, want %d\n%s", keep, got, want, do(t, c, "timeline"))
		}
		do(t, c, "crash a")
		do(t, c, "advance 12s")
		if count(t, other, "k") != 0 {
			t.Errorf("keep=%s: a lease has survived the crash", keep)
		}
	}
}

// TestEventsArriveWhileFrozen checks that each member sends the events of a write although no further time passes, even if an earlier test has
// held time.
func TestEventsArriveWhileFrozen(t *testing.T) {
	c, _ := start(t, frozen)
	do(t, c, "hold")
	must(c.Do(t.Context(), verbs.Command{Verb: "reset", FromProgram: true}))
	for writer := 1; writer <= 3; writer++ {
		var watches []clientv3.WatchChan
		key := fmt.Sprint("k", writer)
		for member := 1; member <= 3; member++ {
			watches = append(watches, connectTo(t, c, member).Watch(request(t), key))
		}
		revision := put(t, connectTo(t, c, writer), key)
		watches = append(watches, connectTo(t, c, writer).Watch(request(t), key, clientv3.WithRev(revision)))
		for i, watch := range watches {
			if response := <-watch; len(response.Events) != 1 {
				t.Errorf("watch %d of a write to m%d: %+v", i, writer, response)
			}
		}
	}
}

// TestRenewalWaitsForElection checks that a frozen clock runs for a renewal that a client waits for.
func TestRenewalWaitsForElection(t *testing.T) {
	c, client := start(t, frozen)
	lease := must(client.Grant(request(t), 60)).ID
	do(t, c, "lead 1")
	do(t, c, "kill 1")
	stream := must(etcdserverpb.NewLeaseClient(connectTo(t, c, 2).ActiveConnection()).LeaseKeepAlive(request(t)))
	if err := stream.Send(&etcdserverpb.LeaseKeepAliveRequest{ID: int64(lease)}); err != nil {
		t.Fatal(err)
	}
	if response, err := stream.Recv(); response.GetTTL() != 60 {
		t.Errorf("%v, %v", response, err)
	}
}
