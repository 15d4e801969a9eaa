// Package enginetest has the helpers for tests of package engine and of its parts. Such a test reads like a script, so
// it imports this package with a dot:
//
//	c, client := Start(t, Frozen)
//	Put(t, client, "k")
//	Do(t, c, "kill leader")
//	Do(t, c, "advance until=leader")
package enginetest

import (
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// Start starts a cluster of three members and a client. The client runs in real time, like a client in another program.
// change may be nil.
func Start(t *testing.T, change func(*engine.Settings)) (*engine.Cluster, *clientv3.Client) {
	t.Helper()
	s := engine.Settings{Members: 3, Speed: 1, DataDir: t.TempDir(), Listen: listen}
	if change != nil {
		change(&s)
	}
	c, err := engine.Start(s)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c, Connect(t, c)
}

func listen(int) (net.Listener, error) { return net.Listen("tcp", "127.0.0.1:0") }

// Frozen stops the clock.
func Frozen(s *engine.Settings) { s.Speed = 0 }

// Patiently lets the commands wait for a client for as long as a busy machine may delay it.
func Patiently(s *engine.Settings) { s.ClientTime = time.Minute }

// FrozenPatiently combines Frozen and Patiently.
func FrozenPatiently(s *engine.Settings) {
	Frozen(s)
	Patiently(s)
}

// FrozenLikeEtcd stops the clock, and gives the members --like=etcd.
func FrozenLikeEtcd(s *engine.Settings) {
	Frozen(s)
	s.LikeEtcd = true
}

// Try executes a command, and returns its result.
func Try(t *testing.T, c *engine.Cluster, line string) (string, error) {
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

// Do executes a command that must succeed, and returns its output.
func Do(t *testing.T, c *engine.Cluster, line string) string {
	t.Helper()
	said, err := Try(t, c, line)
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	return said
}

// Refused checks that a command fails with an error that contains a text.
func Refused(t *testing.T, c *engine.Cluster, line, want string) {
	t.Helper()
	if said, err := Try(t, c, line); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%s: %q, %v; want an error with %q", line, said, err, want)
	}
}

// Status returns the status of the cluster.
func Status(t *testing.T, c *engine.Cluster) verbs.Status {
	t.Helper()
	s, err := c.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// HasLines checks that a text has lines that match the patterns, in this order.
func HasLines(t *testing.T, text string, patterns ...string) {
	t.Helper()
	rest := text
	for _, pattern := range patterns {
		found := regexp.MustCompile(`(?m)` + pattern).FindStringIndex(rest)
		if found == nil {
			t.Fatalf("no line matches %s at its place in\n%s", pattern, text)
		}
		rest = rest[found[1]:]
	}
}
