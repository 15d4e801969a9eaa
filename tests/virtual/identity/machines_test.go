package identity

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// outsider returns a machine on the network of c that c does not count as its member. If list is not empty, it is the machine's --join.
func outsider(t *testing.T, c *cluster.Cluster, host string, list ...string) *cluster.Member {
	m := c.PrepareJoined()
	c.Forget(m)
	m.Host = host
	if len(list) > 0 {
		m.Reconfigure(func(cfg *config.Config) {
			cfg.Join, cfg.InitialCluster, cfg.AdvertisePeerURLs, cfg.AdvertiseClientURLs = list, nil, nil, nil
		})
	}
	return m
}

// run starts machines that the cluster does not stop at the end of the test.
func run(t *testing.T, machines ...*cluster.Member) {
	for _, m := range machines {
		m.Run()
		t.Cleanup(m.Kill)
	}
}

// clone returns an outsider with a copy of the disk of a member.
func clone(t *testing.T, c *cluster.Cluster, of *cluster.Member, host string, list ...string) *cluster.Member {
	m := outsider(t, c, host, list...)
	copyDir(t, of.DataDir(), m.DataDir())
	return m
}

func force(cfg *config.Config) { cfg.ForceNewCluster = true }

// replaceSoon lets the cluster replace a voter after ten seconds.
func replaceSoon(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	policy := &schedulepb.Policy{Members: &schedulepb.MembersPolicy{Voters: 3, ReplaceAfter: int64(10 * time.Second), All: true}}
	_, err := c.Leader().UpkeepClient().SetPolicy(t.Context(), &upkeeppb.SetPolicyRequest{Policy: policy})
	succeed(t, err)
}

// has reports whether a linearizable read through a member finds a key.
func has(t *testing.T, m *cluster.Member, key string) bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	resp, err := m.Client().Get(ctx, key)
	succeed(t, err)
	return len(resp.Kvs) > 0
}

func write(t *testing.T, m *cluster.Member, key string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err := m.Client().Put(ctx, key, "1")
	succeed(t, err)
}

// setAside returns the directories with data that a machine has set aside.
func setAside(m *cluster.Member) []string {
	found, _ := filepath.Glob(filepath.Join(m.DataDir(), "member.old-*"))
	return found
}

func expectKept(t *testing.T, machines ...*cluster.Member) {
	t.Helper()
	for _, m := range machines {
		if old := setAside(m); len(old) > 0 || m.Ended() != nil {
			t.Fatalf("%s has set aside %v, and has ended with %v", m.Name, old, m.Ended())
		}
	}
}

func expectProblem(t *testing.T, m *cluster.Member, text string) {
	t.Helper()
	status, err := m.UpkeepClient().Status(t.Context(), &upkeeppb.StatusRequest{})
	succeed(t, err)
	if !strings.Contains(strings.Join(status.Problems, "\n"), text) {
		t.Errorf("the status of %s has the problems %q, want %q", m.Name, status.Problems, text)
	}
}

func expectEnd(t *testing.T, c *cluster.Cluster, m *cluster.Member, text string) {
	t.Helper()
	c.Wait(m.Name+" to end", func() bool { return m.Ended() != nil })
	if !strings.Contains(m.Ended().Error(), text) {
		t.Errorf("%s has ended with %q, want %q", m.Name, m.Ended(), text)
	}
}

// succeed fails the test if there is an error.
func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func copyDir(t *testing.T, from, to string) {
	t.Helper()
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
}
