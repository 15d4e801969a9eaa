package enginetest

import (
	"context"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/upkeep-kv/upkeep/harness/engine"
)

// DialTimeout also limits the wait for the first renewal of a lease, which is 5 s otherwise.
const DialTimeout = time.Minute

// Dial returns a client that is closed when the test ends.
func Dial(t *testing.T, endpoints ...string) *clientv3.Client {
	t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: DialTimeout})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

// Connect returns a client of the founding members.
func Connect(t *testing.T, c *engine.Cluster) *clientv3.Client {
	t.Helper()
	return Dial(t, c.Endpoints()...)
}

// ConnectTo returns a client of one member.
func ConnectTo(t *testing.T, c *engine.Cluster, member int) *clientv3.Client {
	t.Helper()
	return Dial(t, c.Parts().Path.Port(member).Address())
}

// Named returns a client with endpoints of its own. arguments are those of the command "client".
func Named(t *testing.T, c *engine.Cluster, arguments string) *clientv3.Client {
	t.Helper()
	return Dial(t, strings.Split(Do(t, c, "client "+arguments), ",")...)
}

// Request returns the context for a request of a client. It ends after five minutes of real time, so that the test does
// not hang. On a busy machine, the whole test can take longer than a minute.
func Request(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// Must returns the result of a call that cannot fail in a working cluster.
func Must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

// Put writes a key with the value "value", and returns the revision.
func Put(t *testing.T, client *clientv3.Client, key string, options ...clientv3.OpOption) int64 {
	t.Helper()
	response, err := client.Put(Request(t), key, "value", options...)
	if err != nil {
		t.Fatalf("put %s: %v", key, err)
	}
	return response.Header.Revision
}

// Count returns the number of keys with a prefix.
func Count(t *testing.T, client *clientv3.Client, prefix string) int64 {
	t.Helper()
	response, err := client.Get(Request(t), prefix, clientv3.WithPrefix())
	if err != nil {
		t.Fatalf("get %s: %v", prefix, err)
	}
	return response.Count
}

// Lock takes the lock with the given name, and returns its key. It does not wait for the first renewal of the lease.
func Lock(t *testing.T, client *clientv3.Client, name string) string {
	t.Helper()
	mutex := concurrency.NewMutex(Must(concurrency.NewSession(client, concurrency.WithTTL(10))), name)
	if err := mutex.Lock(Request(t)); err != nil {
		t.Fatal(err)
	}
	return mutex.Key()
}

// NewLease grants a lease of 60 seconds.
func NewLease(t *testing.T, client *clientv3.Client) clientv3.LeaseID {
	return Must(client.Grant(Request(t), 60)).ID
}
