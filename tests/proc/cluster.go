package proc

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/support/ports"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// attemptTimeout limits a request that is repeated if it fails.
const attemptTimeout = 5 * time.Second

// PeerURLs reserves n ports and returns their URLs with the given scheme.
func PeerURLs(t testing.TB, scheme string, n int) (urls []string) {
	t.Helper()
	for range n {
		urls = append(urls, scheme+"://"+ports.Address(t))
	}
	return urls
}

// PrepareCluster returns a new cluster without starting it. It has a member for each peer URL, with the names m0, m1
// and so on. The flags apply to all members. If there are several, the flags override those of Steady.
func PrepareCluster(t testing.TB, program string, peerURLs []string, flags ...string) *Cluster {
	t.Helper()
	c, dir := &Cluster{t: t}, t.TempDir()
	for i, url := range peerURLs {
		name := fmt.Sprintf("m%d", i)
		c.Members = append(c.Members, Prepare(t, program, name, filepath.Join(dir, name), url))
	}
	if len(peerURLs) > 1 {
		flags = append(Steady(), flags...)
	}
	for _, m := range c.Members {
		m.args = append(m.arguments(c.InitialCluster()), flags...)
	}
	return c
}

// InitialCluster returns the value of --initial-cluster that names all members.
func (c *Cluster) InitialCluster() string {
	var parts []string
	for _, m := range c.Members {
		parts = append(parts, m.Name+"="+m.PeerURL)
	}
	return strings.Join(parts, ",")
}

// Restart starts all members, which must not be running, and waits until each of them serves clients.
func (c *Cluster) Restart() {
	c.t.Helper()
	for _, m := range c.Members {
		m.Launch()
	}
	for _, m := range c.Members {
		m.WaitReady()
	}
}

// Stop stops the members one after the other.
func (c *Cluster) Stop() {
	for _, m := range c.Members {
		m.Stop()
	}
}

// Kill kills the members one after the other.
func (c *Cluster) Kill() {
	for _, m := range c.Members {
		m.Kill()
	}
}

// Without returns a Cluster of all members except one.
func (c *Cluster) Without(m *Member) *Cluster {
	return Together(c.t, slices.DeleteFunc(slices.Clone(c.Members), func(other *Member) bool { return other == m })...)
}

// Leader waits until one of the members is the leader, and returns it.
func (c *Cluster) Leader() (leader *Member) {
	c.t.Helper()
	client := c.Client()
	defer client.Close()
	wait.Until(c.t, "a leader", func() bool {
		leader = c.findLeader(client)
		return leader != nil
	})
	return leader
}

// Follower waits until there is a leader, and returns the first of the other members.
func (c *Cluster) Follower() *Member { return c.Without(c.Leader()).Members[0] }

// findLeader returns the first member that reports that it is the leader, or nil.
func (c *Cluster) findLeader(client *clientv3.Client) *Member {
	for _, m := range c.Members {
		ctx, cancel := context.WithTimeout(context.Background(), attemptTimeout)
		status, err := client.Status(ctx, m.ClientURL)
		cancel()
		if err == nil && status.Leader == status.Header.MemberId {
			return m
		}
	}
	return nil
}

// MoveLeader transfers leadership to a member, and waits until this member is the leader. The client needs permission
// for the transfer. MoveLeader may replace the endpoints of the client with that of a single member.
func (c *Cluster) MoveLeader(client *clientv3.Client, to *Member) {
	c.t.Helper()
	wait.Until(c.t, to.Name+" is the leader", func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), attemptTimeout)
		defer cancel()
		own, err := client.Status(ctx, to.ClientURL)
		if err != nil || own.Leader == 0 {
			return false
		}
		if own.Leader == own.Header.MemberId {
			return true
		}
		if leader := c.findLeader(client); leader != nil {
			client.SetEndpoints(leader.ClientURL)
			_, _ = client.MoveLeader(ctx, own.Header.MemberId) // if this fails, the next round tries again
		}
		return false
	})
}

// Status returns the status of the member. The test fails if the member does not answer.
func (m *Member) Status() *clientv3.StatusResponse {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	client := m.Client()
	defer client.Close()
	status, err := client.Status(ctx, m.ClientURL)
	if err != nil {
		m.t.Fatalf("the status of %s: %v", m.Name, err)
	}
	return status
}

// WaitOutput waits until the output of the member matches a regular expression.
func (m *Member) WaitOutput(pattern string) {
	m.t.Helper()
	re := regexp.MustCompile(pattern)
	wait.Until(m.t, "output of "+m.Name+" that matches "+pattern, func() bool { return re.MatchString(m.Output()) })
}
