package clientpath_test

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

	"github.com/upkeep-kv/upkeep/harness/clientpath"
	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/harness/virtualtime"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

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
	c, other := Start(t, FrozenPatiently)
	for _, crash := range []string{"crash a", "crash owner=locks/a", "crash ENDPOINT"} {
		a, b := Named(t, c, "a"), Named(t, c, "b")
		Lock(t, a, "locks/a")
		Lock(t, b, "locks/b")
		Do(t, c, strings.Replace(crash, "ENDPOINT", a.Endpoints()[1], 1))
		unanswered(t, a)
		Refused(t, c, "crash a", "has already crashed")
		Do(t, c, "advance 12s")
		if Count(t, other, "locks/a") != 0 || Count(t, b, "locks/b") != 1 {
			t.Errorf("after %s, the wrong locks are held", crash)
		}
		Put(t, Named(t, c, "a"), "a restarted client gets new endpoints")
		Do(t, c, "reset")
		unanswered(t, b)
	}
	Put(t, other, "plain")
	Refused(t, c, "crash a", `there is no client "a"`)
	Refused(t, c, "crash owner=nothing", `there is no key "nothing"`)
	Refused(t, c, "crash owner=plain", "has no lease")
}

// TestCrashOfSharedClient checks that only one lease ends, although its client continues to renew it.
func TestCrashOfSharedClient(t *testing.T) {
	c, client := Start(t, Frozen)
	ends := keepAlive(t, client, "ends")
	keepAlive(t, client, "stays")
	Refused(t, c, "isolate owner=ends", "shares its endpoints")
	Do(t, c, "crash owner=ends")
	Do(t, c, "advance 8s")
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := client.KeepAliveOnce(ctx, ends); err == nil {
		t.Error("a renewal has arrived after the crash")
	}
	Do(t, c, "advance 4s")
	if Count(t, client, "ends") != 0 || Count(t, client, "stays") != 1 {
		t.Error("the wrong leases have expired")
	}
}

func TestIsolatedClient(t *testing.T) {
	longrun.Only(t)
	t.Parallel()
	// The limit is less than two TTLs, so time jumps.
	c, other := Start(t, func(s *engine.Settings) { FrozenPatiently(s); s.LongestAdvance = 15 * time.Second })
	a := Named(t, c, "a")
	Lock(t, a, "lock")
	Do(t, c, "isolate owner=lock")
	unanswered(t, a)
	Do(t, c, "advance 12s")
	if Count(t, other, "lock") != 0 {
		t.Error("the lease of an isolated client was renewed")
	}
	Do(t, c, "heal")
	Lock(t, a, "lock")
	Do(t, c, "advance 30s")
	if Count(t, a, "lock") != 1 {
		t.Error("after heal, a lease was not renewed")
	}
}

// TestSecondLease checks that the command "advance" waits for a renewal that etcd's client sends only half a second after the grant.
func TestSecondLease(t *testing.T) {
	if clientpath.SlowRenewal <= 500*time.Millisecond {
		t.Errorf("the command usually waits only %v", clientpath.SlowRenewal)
	}
	c, _ := Start(t, FrozenPatiently)
	a := Named(t, c, "a")
	keepAlive(t, a, "locks/first")
	Lock(t, a, "locks/second")
	Do(t, c, "advance 1m")
	if n := Count(t, a, "locks/"); n != 2 {
		t.Errorf("%d of 2 leases have survived", n)
	}
}

// TestLateFirstRenewal checks that the command "advance" waits for etcd's client if a busy machine delays its first renewal.
func TestLateFirstRenewal(t *testing.T) {
	c, _ := Start(t, Frozen)
	a := Named(t, c, "a")
	begin := virtualtime.Real()
	lease := Must(a.Grant(Request(t), 10)).ID
	time.Sleep(clientpath.SlowRenewal / 10)
	// The test itself may be delayed for longer than the command has to wait.
	if !c.Parts().Path.Leases.ExpectsRenewal() && virtualtime.Real()-begin < clientpath.SlowRenewal {
		t.Error("the command would not wait for the first renewal")
	}
	Must(a.KeepAliveOnce(Request(t), lease))
	Must(a.Grant(Request(t), 10))
	Do(t, c, "isolate a")
	if c.Parts().Path.Leases.ExpectsRenewal() {
		t.Error("the command would wait for a renewal that cannot arrive")
	}
}

func TestIsolatedClientConnects(t *testing.T) {
	c, _ := Start(t, Frozen)
	a := Named(t, c, "a")
	Do(t, c, "isolate a")
	impatient := http.Client{Timeout: 300 * time.Millisecond}
	if response, err := impatient.Get("http://" + a.Endpoints()[0] + "/version"); err == nil {
		response.Body.Close()
		t.Error("an isolated client has got an answer")
	}
	Do(t, c, "advance 1s")
	Do(t, c, "heal")
	Put(t, a, "k")
}

func TestKeep(t *testing.T) {
	c, other := Start(t, Frozen)
	for keep, want := range map[string]int64{"streamed": 0, "renewed": 1, "granted": 2} {
		client := Named(t, c, "a keep="+keep)
		for i := range 2 {
			lease := Must(client.Grant(Request(t), 10)).ID
			Put(t, client, fmt.Sprint("k", i), clientv3.WithLease(lease))
			if i == 0 {
				Must(client.KeepAliveOnce(Request(t), lease))
			}
		}
		Do(t, c, "advance 1m")
		if got := Count(t, other, "k"); got != want {
			t.Errorf("keep=%s: %d leases have survived, want %d\n%s", keep, got, want, Do(t, c, "timeline"))
		}
		Do(t, c, "crash a")
		Do(t, c, "advance 12s")
		if Count(t, other, "k") != 0 {
			t.Errorf("keep=%s: a lease has survived the crash", keep)
		}
	}
}

// TestEventsArriveWhileFrozen checks that each member sends the events of a write although no further time passes, even if an earlier test has
// held time.
func TestEventsArriveWhileFrozen(t *testing.T) {
	c, _ := Start(t, Frozen)
	Do(t, c, "hold")
	Must(c.Do(t.Context(), verbs.Command{Verb: "reset", FromProgram: true}))
	for writer := 1; writer <= 3; writer++ {
		var watches []clientv3.WatchChan
		key := fmt.Sprint("k", writer)
		for member := 1; member <= 3; member++ {
			watches = append(watches, ConnectTo(t, c, member).Watch(Request(t), key))
		}
		revision := Put(t, ConnectTo(t, c, writer), key)
		watches = append(watches, ConnectTo(t, c, writer).Watch(Request(t), key, clientv3.WithRev(revision)))
		for i, watch := range watches {
			if response := <-watch; len(response.Events) != 1 {
				t.Errorf("watch %d of a write to m%d: %+v", i, writer, response)
			}
		}
	}
}

// TestRenewalWaitsForElection checks that a frozen clock runs for a renewal that a client waits for.
func TestRenewalWaitsForElection(t *testing.T) {
	c, client := Start(t, Frozen)
	lease := Must(client.Grant(Request(t), 60)).ID
	Do(t, c, "lead 1")
	Do(t, c, "kill 1")
	stream := Must(etcdserverpb.NewLeaseClient(ConnectTo(t, c, 2).ActiveConnection()).LeaseKeepAlive(Request(t)))
	if err := stream.Send(&etcdserverpb.LeaseKeepAliveRequest{ID: int64(lease)}); err != nil {
		t.Fatal(err)
	}
	if response, err := stream.Recv(); response.GetTTL() != 60 {
		t.Errorf("%v, %v", response, err)
	}
}
