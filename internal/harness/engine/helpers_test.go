package engine

import (
	"context"
	"net"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
)

// start starts a cluster of three members and a client. The client runs in real time, like a client in another program.
func start(t *testing.T, change func(*Settings)) (*Cluster, *clientv3.Client) {
	t.Helper()
	s := Settings{Members: 3, Speed: 1, DataDir: t.TempDir(), Listen: func(int) (net.Listener, error) { return net.Listen("tcp", "127.0.0.1:0") }}
	if change != nil {
		change(&s)
	}
	c, err := Start(s)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c, connect(t, c)
}

func connect(t *testing.T, c *Cluster) *clientv3.Client {
	t.Helper()
	return dial(t, c.Endpoints()...)
}

// connectTo returns a client of one member.
func connectTo(t *testing.T, c *Cluster, member int) *clientv3.Client {
	t.Helper()
	return dial(t, c.clientURL(member).Host)
}

// dialTimeout also limits the wait for the first renewal of a lease, which is 5 s otherwise.
const dialTimeout = time.Minute

func dial(t *testing.T, endpoints ...string) *clientv3.Client {
	t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: dialTimeout})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

func frozen(s *Settings) { s.Speed = 0 }

// patiently lets the commands wait for a client for as long as a busy machine may delay it.
func patiently(s *Settings) { s.clientTime = time.Minute }

func frozenPatiently(s *Settings) { frozen(s); patiently(s) }

func try(t *testing.T, c *Cluster, line string) (string, error) {
	t.Helper()
	command, err := verbs.ParseLine(line)
	if err != nil {
		t.Fatal(err)
	}
	begin := time.Now()
	said, err := c.Do(t.Context(), command)
	t.Logf("%6.1f ms  %s: %s %v", float64(time.Since(begin).Microseconds())/1000, line, said, err)
	return said, err
}

func do(t *testing.T, c *Cluster, line string) string {
	t.Helper()
	said, err := try(t, c, line)
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	return said
}

func status(t *testing.T, c *Cluster) verbs.Status {
	t.Helper()
	s, err := c.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// request returns the context for a request of a client. It ends after five minutes of real time, so that the test does not hang. On a busy
// machine, the whole test can take longer than a minute.
func request(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func put(t *testing.T, client *clientv3.Client, key string, options ...clientv3.OpOption) int64 {
	t.Helper()
	response, err := client.Put(request(t), key, "value", options...)
	if err != nil {
		t.Fatalf("put %s: %v", key, err)
	}
	return response.Header.Revision
}

func count(t *testing.T, client *clientv3.Client, key string) int64 {
	t.Helper()
	response, err := client.Get(request(t), key, clientv3.WithPrefix())
	if err != nil {
		t.Fatalf("get %s: %v", key, err)
	}
	return response.Count
}
