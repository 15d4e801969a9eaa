package clients

import (
	"context"
	"os/exec"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestProxy watches through etcd's grpc-proxy. The proxy combines the watchers of a range, and takes the revision in the header of
// a response as the one up to which it has all events. The history must be larger than one response.
func TestProxy(t *testing.T) {
	t.Parallel()
	const revisions, valueBytes = 20, 100_000
	client := throughProxy(t, proc.Start(t, proc.Build(t, "upkeep"), 1, proc.Steady()...).Members[0])
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()

	live := client.Watch(ctx, "k", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	if r := <-live; !r.Created {
		t.Fatalf("first response: %+v", r)
	}
	received := make(chan int)
	go func() { received <- countEvents(live, revisions) }()
	var first int64
	for i := range revisions {
		r, err := client.Put(ctx, "k"+strings.Repeat("i", i), strings.Repeat("v", valueBytes))
		check(t, err)
		if i == 0 {
			first = r.Header.Revision
		}
	}
	if n := <-received; n != revisions {
		t.Errorf("the first watcher received %d events, want %d", n, revisions)
	}
	old := client.Watch(ctx, "k", clientv3.WithPrefix(), clientv3.WithRev(first))
	if n := countEvents(old, revisions); n != revisions {
		t.Errorf("the watcher of an old revision received %d events, want %d", n, revisions)
	}
}

// countEvents returns the number of events on a channel. It returns when there are enough, or after a while without any.
func countEvents(responses clientv3.WatchChan, enough int) (n int) {
	for n < enough {
		select {
		case r := <-responses:
			n += len(r.Events)
		case <-time.After(time.Minute):
			return n
		}
	}
	return n
}

// throughProxy starts etcd's grpc-proxy in front of a member, and returns a client of the proxy.
func throughProxy(t *testing.T, member *proc.Member) *clientv3.Client {
	t.Helper()
	address := ports.Address(t)
	proc.Spawn(t, exec.Command(proc.Peer(t, "etcd"), "grpc-proxy", "start", "--endpoints="+member.ClientURL,
		"--listen-addr="+address, "--advertise-client-url="+address))
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{address}, Logger: zap.NewNop()})
	check(t, err)
	t.Cleanup(func() { client.Close() })
	wait.ForSuccess(t, "the proxy answers", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := client.Get(ctx, "k")
		return err
	})
	return client
}
