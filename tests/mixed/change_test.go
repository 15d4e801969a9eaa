package mixed

import (
	"context"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/internal/wait"
	"github.com/upkeep-kv/upkeep/tests/longrun"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestChangeOverAndBack replaces the members of an etcd cluster with members of Upkeep, one by one, while clients
// write. Each new member becomes the leader once. Then all of them are replaced with members of etcd again.
func TestChangeOverAndBack(t *testing.T) {
	t.Parallel()
	clusters := map[string]int{"etcd": 3}
	// In a short run, only TestVersions covers the older versions of etcd.
	if longrun.Asked(t) {
		clusters = map[string]int{"etcd": 5, "etcd-3.6": 3, "etcd-3.5": 3}
	}
	for version, members := range clusters {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			etcd, upkeep := proc.Peer(t, version), ourProgram(t, version)
			c := proc.Start(t, etcd, members, "--strict-reconfig-check=false")
			w := startWriter(t, c)
			w.check("at first")
			for _, m := range c.Members {
				m.Setenv("UPKEEP_PLAIN_LOG", "true") // etcd ignores this variable
				change(m, upkeep)
				w.check(m.Name + " runs Upkeep")
				lead(t, c, m)
				w.check(m.Name + " leads")
			}
			for _, m := range c.Members {
				change(m, etcd)
				w.check(m.Name + " is etcd's again")
				lead(t, c, m)
				w.check(m.Name + " leads as etcd")
			}
		})
	}
}

// change stops a member and starts another program with the same data directory and flags.
func change(m *proc.Member, program string) {
	m.Stop()
	m.Replace(program, m.DataDir)
	m.Restart()
}

// lead transfers leadership to a member from the current leader.
func lead(t *testing.T, c *proc.Cluster, to *proc.Member) {
	t.Helper()
	leadBy(t, c.Client(), c, to)
}

// leadBy is like lead, but uses the given client, which needs permission to transfer leadership. leadBy may replace the
// endpoints of the client with that of a single member.
func leadBy(t *testing.T, client *clientv3.Client, c *proc.Cluster, to *proc.Member) {
	t.Helper()
	wait.Until(t, to.Name+" is the leader", func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		own, err := client.Status(ctx, to.ClientURL)
		if err != nil || own.Leader == 0 {
			return false
		}
		if own.Leader == own.Header.MemberId {
			return true
		}
		for _, m := range c.Members {
			if status, err := client.Status(ctx, m.ClientURL); err == nil && status.Leader == status.Header.MemberId {
				client.SetEndpoints(m.ClientURL)
				_, _ = client.MoveLeader(ctx, own.Header.MemberId) // if this fails, the next round tries again
			}
		}
		return false
	})
}
