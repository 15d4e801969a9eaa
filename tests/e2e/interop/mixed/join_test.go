package mixed

import (
	"context"
	"path/filepath"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/added"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestJoin adds members of both kinds with empty directories, as voters and as learners that are promoted. Clients must
// be able to renew leases through any member, both while etcd and while Upkeep leads.
func TestJoin(t *testing.T) {
	t.Parallel()
	etcd, upkeep := proc.Peer(t, "etcd"), ourProgram(t, "etcd")
	c := proc.Start(t, etcd, 1, append(proc.Steady(), "--strict-reconfig-check=false")...)
	w := startWriter(t, c)
	first := c.Members[0]
	ours := join(t, c, upkeep, "ours", false)
	w.check("Upkeep has joined")
	c.MoveLeader(c.Client(), ours)
	renewEverywhere(t, c)
	join(t, c, etcd, "theirs", true)
	w.check("etcd has joined as a learner, and was promoted by Upkeep")
	c.MoveLeader(c.Client(), first)
	renewEverywhere(t, c)
	join(t, c, upkeep, "later", true)
	w.check("Upkeep has joined as a learner, and was promoted by etcd")
}

// join adds a member with an empty directory and starts it.
func join(t *testing.T, c *proc.Cluster, program, name string, learner bool) *proc.Member {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	client := c.Client()
	peerURL := "http://" + ports.Address(t)
	add := client.MemberAdd
	if learner {
		add = client.MemberAddAsLearner
	}
	response, err := add(ctx, []string{peerURL})
	if err != nil {
		t.Fatalf("adding %s: %v", name, err)
	}
	added.Await(t, peerURL, c.Members...)
	m := proc.Prepare(t, program, name, filepath.Join(t.TempDir(), name), peerURL, "--strict-reconfig-check=false",
		"--initial-cluster", name+"="+peerURL+","+c.InitialCluster(), "--initial-cluster-state=existing")
	m.Append(proc.Steady()...)
	m.Launch()
	if learner { // a learner serves no linearizable reads
		wait.Until(t, name+" is promoted", func() bool {
			_, err := client.MemberPromote(ctx, response.Member.ID)
			return err == nil
		})
	}
	m.WaitReady()
	c.Members = append(c.Members, m)
	return m
}

// renewEverywhere grants a lease, renews it through each member, and reads its remaining time from each member.
func renewEverywhere(t *testing.T, c *proc.Cluster) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	lease, err := c.Client().Grant(ctx, 600)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Client().Put(ctx, "leased", "v", clientv3.WithLease(lease.ID)); err != nil {
		t.Fatal(err)
	}
	for _, m := range c.Members {
		client := m.Client()
		// This linearizable read returns only after the member has applied the grant of the lease.
		if _, err := client.Get(ctx, "leased"); err != nil {
			t.Fatal(err)
		}
		if r, err := client.KeepAliveOnce(ctx, lease.ID); err != nil || r.TTL != 600 {
			t.Errorf("renewing through %s: %v, %v", m.Name, r, err)
		}
		if r, err := client.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys()); err != nil || r.TTL < 500 || len(r.Keys) != 1 {
			t.Errorf("time to live through %s: %v, %v", m.Name, r, err)
		}
	}
	if _, err := c.Members[len(c.Members)-1].Client().Revoke(ctx, lease.ID); err != nil {
		t.Fatal(err)
	}
	for _, m := range c.Members {
		if r, err := m.Client().Get(ctx, "leased"); err != nil || r.Count != 0 {
			t.Errorf("after the end of the lease, %s has %v, %v", m.Name, r, err)
		}
		if _, err := m.Client().KeepAliveOnce(ctx, lease.ID); err == nil {
			t.Errorf("%s renewed an expired lease", m.Name)
		}
		if r, err := m.Client().TimeToLive(ctx, lease.ID); err != nil || r.TTL != -1 || r.Revision == 0 {
			t.Errorf("time to live of an expired lease through %s: %v, %v", m.Name, r, err)
		}
	}
}
