package engine_test

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

func drive(t *testing.T) (c, process *engine.Cluster, client *clientv3.Client) {
	p, process := Drive(t)
	return p.Cluster, process, Connect(t, p.Cluster)
}

// The command "check" finds an expired key, even if the process is slow to answer.
func TestLeaseExpiresOnProcess(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	p, process := Drive(t)
	c, client := p.Cluster, Connect(t, p.Cluster)
	lease, err := client.Grant(Request(t), 60)
	if err != nil {
		t.Fatal(err)
	}
	Put(t, client, "lock", clientv3.WithLease(lease.ID))
	Do(t, c, "expect lock")
	func() {
		p.Noticing().Lock() // so that the engine does not notice the expiry before the pause
		defer p.Noticing().Unlock()
		Do(t, process, "advance 2m")
		Do(t, process, "pause 1")
	}()
	var resuming sync.WaitGroup
	defer resuming.Wait()
	resuming.Go(func() {
		time.Sleep(3 * fleet.LookTimeout)
		if _, err := Try(t, process, "resume 1"); err != nil {
			t.Error(err)
		}
	})
	if said, err := Try(t, c, "check"); err == nil || !strings.Contains(err.Error(), "its lease has expired") {
		t.Errorf("check: %q, %v", said, err)
	}
}

func TestCommandsLogInOnProcess(t *testing.T) {
	c, process, client := drive(t)
	ctx := Request(t)
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	Put(t, client, "k")
	must(client.UserAdd(ctx, "root", "secret"))
	must(client.UserGrantRole(ctx, "root", "root"))
	must(client.AuthEnable(ctx))
	// The first call is a stream, as on etcd 3.4, whose status needs no login.
	download, err := c.Parts().Fleet.Client().Snapshot(ctx)
	must(download, err)
	must(io.ReadAll(download))
	Do(t, c, "expect k")

	// The password is changed past the relay.
	direct, err := clientv3.New(clientv3.Config{Endpoints: process.Endpoints(), Username: "root", Password: "secret", Context: ctx})
	must(direct, err)
	defer direct.Close()
	must(direct.UserAdd(ctx, "ann", "own"))
	must(direct.UserChangePassword(ctx, "root", "other"))
	refused := func() {
		t.Helper()
		for _, line := range []string{"advance until=no-alarm", "compact", "lead 1", "kill leader", "snapshot", "advance until=key-gone key=k"} {
			if said, err := Try(t, c, line); !errors.Is(err, engine.ErrNoPassword) {
				t.Fatalf("%s: %q, %v", line, said, err)
			}
		}
	}
	refused()
	for _, login := range []fleet.Login{{Name: "root", Password: "wrong"}, {Name: "ann", Password: "own"}} {
		c.Offer(login)
		if said, err := Try(t, c, "snapshot"); !errors.Is(err, engine.ErrNoPassword) {
			t.Fatalf("%s: %q, %v", login.Name, said, err)
		}
	}
	c.Offer(fleet.Login{Name: "root", Password: "wrong"})
	must(client.Authenticate(ctx, "root", "other"))
	Do(t, c, "compact")
}

// TestOnlyProcessIsCut checks that commands work after a cut that separates nothing.
func TestOnlyProcessIsCut(t *testing.T) {
	c, _, _ := drive(t)
	for _, line := range []string{"cut 1", "compact", "lead leader", "advance until=leader"} {
		Do(t, c, line)
	}
	if _, err := Try(t, c, "add"); err == nil || !strings.Contains(err.Error(), "join it first") {
		t.Errorf("adding a member that could not reach the first one: %v", err)
	}
	if !c.List()[0].Cut || !Status(t, c).Members[0].Cut {
		t.Error("the cut is not reported")
	}
	Do(t, c, "join 1")
}

// TestProcessDoesNotAnswer checks that commands draw no conclusions from the silence of a process.
func TestProcessDoesNotAnswer(t *testing.T) {
	c, process, _ := drive(t)
	Do(t, c, "advance until=leader")
	Do(t, process, "kill 1")
	if holds, _ := engine.Condition(c, verbs.Command{Until: "no-alarm"})(t.Context()); holds {
		t.Error("there is said to be no alarm, although no member has answered")
	}
}

// TestAdvanceWithoutMajority checks that the command does not sleep until its limit for something that cannot happen.
func TestAdvanceWithoutMajority(t *testing.T) {
	c, _, _ := drive(t)
	c.Settings().LongestAdvance = time.Hour
	Do(t, c, "pause 1")
	_, err := c.Do(Request(t), verbs.Command{Verb: "advance", Until: "leader"})
	if err == nil || !strings.Contains(err.Error(), "m1 is paused") {
		t.Error(err)
	}
}

func TestCheckReadsTheStore(t *testing.T) {
	c, process, client := drive(t)
	past := Connect(t, process)
	for want, change := range map[string]clientv3.Op{
		"has changed it to other": clientv3.OpPut("k", "other"), "has removed it": clientv3.OpDelete("k"),
	} {
		Put(t, client, "k")
		Do(t, c, "expect k")
		Must(past.Do(Request(t), change))
		Refused(t, c, "check", want)
	}
}

// With processes, a key that stays fails the test. Only a lease that is too long to wait for skips it.
func TestKeyNeverGoes(t *testing.T) {
	c, _, client := drive(t)
	c.Settings().LongestAdvance = time.Millisecond
	Put(t, client, "stays")
	Put(t, client, "leased", clientv3.WithLease(Must(client.Grant(Request(t), 3600)).ID))
	for key, want := range map[string]int{"stays": http.StatusConflict, "leased": http.StatusNotImplemented} {
		_, err := Try(t, c, "advance key-gone "+key)
		if refusal, ok := errors.AsType[*verbs.Error](err); !ok || refusal.Code != want {
			t.Errorf("%s: %#v, want status %d", key, err, want)
		}
	}
}
