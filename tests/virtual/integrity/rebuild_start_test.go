package integrity

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/config/tlsconfig"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// mending starts a cluster with --rebuild-from-peers. When a member with an unusable database starts, it replaces the
// database with that of another member.
func mending(t *testing.T, snapshotCount uint64, options ...cluster.Option) *cluster.Cluster {
	return cluster.Start(t, append(options, cluster.Heartbeat(time.Second), cluster.Configure(func(cfg *config.Config) {
		cfg.RebuildFromPeers = true
		cfg.SnapshotCount, cfg.SnapshotCatchUpEntries, cfg.Upkeep.KeepLogBytes = snapshotCount, 10, -1
	}))...)
}

// ruin makes the database of a stopped member unusable.
func ruin(t *testing.T, m *cluster.Member) {
	t.Helper()
	if err := os.WriteFile(m.DatabaseFile(), bytes.Repeat([]byte("not a database. "), 4096), 0o600); err != nil {
		t.Fatal(err)
	}
}

// wasMended reports whether a member has replaced its damaged database. It looks for the old file, which the member has
// renamed, and deletes it.
func wasMended(m *cluster.Member) bool {
	aside, _ := filepath.Glob(m.DatabaseFile() + ".damaged-*")
	for _, file := range aside {
		_ = os.Remove(file) // otherwise the next call would find it again
	}
	return len(aside) > 0
}

// TestRebuildAtStart checks that a member with an unusable database gets the database of another member before it
// starts. The cases differ in the state of the member's log.
func TestRebuildAtStart(t *testing.T) {
	for _, c := range []struct {
		name    string
		missed  int
		prepare func(t *testing.T, c *cluster.Cluster) *cluster.Member // returns a stopped member
	}{
		{"its log holds all", 0, killFollower},
		{"its log ends before the image", 300, killFollower},
		{"a leader, and the end of its log was never committed", 2, killContradicted},
		{"a learner", 5, func(t *testing.T, c *cluster.Cluster) *cluster.Member {
			m := c.AddMember(true)
			m.Kill()
			return m
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				cl := mending(t, 50)
				for i := range 20 {
					cl.Put(fmt.Sprint("k", i), "v")
				}
				m := c.prepare(t, cl)
				for i := range c.missed {
					cl.Put(fmt.Sprint("later", i), "v")
				}
				ruin(t, m)
				m.Restart()
				if !wasMended(m) {
					t.Error("the damaged database was not set aside")
				}
				cl.Put("k1", "goes on")
				sameHashes(t, cl)
				m.Kill()
				m.Restart()
				cl.Put("k2", "goes on")
				sameHashes(t, cl)
			})
		})
	}
}

// TestRebuildAtStartWithTLS checks a rebuild at the start if members require certificates from each other. This must
// need no additional flags.
func TestRebuildAtStartWithTLS(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		ca := certs.NewAuthority(t, "ca")
		pair := ca.Issue(t, certs.Spec{CommonName: "member", IPs: []string{"127.0.1.1", "127.0.1.2", "127.0.1.3"}})
		client := ca.Client(t, ca.Issue(t, certs.Spec{CommonName: "client"}))
		client.ServerName = "" // then the client verifies the host name in the URL
		c := mending(t, 10, cluster.TLS(tlsconfig.Settings{
			CertFile: pair.CertFile, KeyFile: pair.KeyFile, TrustedCAFile: ca.CertFile, ClientCertAuth: true,
		}, client))
		for i := range 30 {
			c.Put("k", fmt.Sprint(i))
		}
		time.Sleep(5 * time.Second)
		m := c.Follower()
		m.Kill()
		ruin(t, m)
		m.Reconfigure(func(cfg *config.Config) { cfg.InitialCluster = nil })
		m.Restart()
		if !wasMended(m) {
			t.Error("the damaged database was not set aside")
		}
		sameHashes(t, c)
	})
}

// TestConnectionsDuringRebuildAtStart: while a member fetches a database, the other members treat it as unreachable,
// but do not connect to it again and again.
func TestConnectionsDuringRebuildAtStart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.InfoLevel)
		c := mending(t, 10000, cluster.Logger(zap.New(core)))
		for i := range 20 {
			c.Put(fmt.Sprint("k", i), strings.Repeat("v", 100_000))
		}
		m := killFollower(t, c)
		ruin(t, m)
		c.NarrowLink(m, 200_000) // the transfer takes more than 10 s
		logs.TakeAll()
		begin := time.Now()
		m.Restart()
		if took := time.Since(begin); took < 10*time.Second {
			t.Errorf("the member was ready after %v", took)
		}
		// Two members connect to this one, and this one connects to two, once during the transfer and once afterwards.
		if n := logs.FilterMessage("peer became active").Len(); n > 8 {
			t.Errorf("the members connected %d times", n)
		}
		c.Heal()
	})
}

func killFollower(_ *testing.T, c *cluster.Cluster) *cluster.Member {
	m := c.Follower()
	m.Kill()
	return m
}

// killContradicted cuts off the leader, writes entries that only its log contains, and kills it.
func killContradicted(t *testing.T, c *cluster.Cluster) *cluster.Member {
	old := c.Leader()
	client := old.Client()
	c.Partition(old)
	for i := range 30 {
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		if _, err := client.Put(ctx, fmt.Sprint("lost", i), "v"); err == nil {
			t.Error("a leader that is cut off acknowledged a write")
		}
		cancel()
	}
	c.NewLeader(old)
	old.Kill()
	c.Heal()
	return old
}

// TestRebuildAtStartLosesNothing: two of three members acknowledge a write. Then one of the two loses its database, and
// gets that of the third member, which lacks the write. The write must survive, so its entry must stay in the log.
func TestRebuildAtStartLosesNothing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := mending(t, 10000)
		c.Put("k", "old")
		c.WaitApplied()
		behind := c.Follower()
		behind.Stop()
		c.Put("k", "acknowledged by two of three")
		var other, ruined *cluster.Member
		for _, m := range c.Members() {
			if m == behind {
				continue
			}
			if other, ruined = ruined, m; other == nil {
				continue
			}
		}
		other.Kill()
		ruined.Kill()
		ruin(t, ruined)
		behind.Launch()
		ruined.Launch()
		ruined.WaitReady()
		behind.WaitReady()
		if v, _ := c.Get("k"); v != "acknowledged by two of three" {
			t.Errorf("k has the value %q after the rebuild", v)
		}
		if !wasMended(ruined) {
			t.Error("the damaged database was not set aside")
		}
		other.Restart()
		sameHashes(t, c)
	})
}

// TestRemovedMemberStopsRebuilding checks that a member does not keep asking for a database that it will never get.
func TestRemovedMemberStopsRebuilding(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := mending(t, 20)
		for i := range 80 {
			c.Put(fmt.Sprint("k", i), "v")
		}
		m := c.Follower()
		id := m.Server().ID()
		m.Stop()
		for _, page := range []int64{0, 4096} { // damages both meta pages, so that the database is unusable
			m.FlipBit(m.DatabaseFile(), page+16)
		}
		c.Wait("the removal", func() bool {
			_, err := c.Leader().Client().MemberRemove(t.Context(), id)
			return err == nil
		})
		c.WaitApplied()
		began := time.Now()
		err := m.TryStart()
		if err == nil || !strings.Contains(err.Error(), "was removed from its cluster") {
			t.Fatalf("the start has ended with %v, want the removal", err)
		}
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("the member has kept trying for %v of virtual time", took)
		}
	})
}

// TestRebuildAtStartRefusals checks two cases in which a rebuild must be refused. In the first, the only available
// database ends before the start of the log, which would leave a gap. In the second, the possible sources differ from
// each other.
func TestRebuildAtStartRefusals(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := mending(t, 20)
		c.Put("k", "v")
		c.WaitApplied()
		behind := c.Follower()
		behind.Stop()
		for i := range 80 {
			c.Put(fmt.Sprint("later", i), "v")
		}
		time.Sleep(5 * time.Second) // until the log has been truncated
		var running []*cluster.Member
		for _, m := range c.Members() {
			if m != behind {
				running = append(running, m)
			}
		}
		for _, m := range running {
			m.Kill()
		}
		ruin(t, running[0])
		behind.Launch()
		if err := running[0].TryStart(); err == nil || !strings.Contains(err.Error(), "is required") {
			t.Fatalf("the member started with the database of a member that lags: %v", err)
		}
		running[1].Launch()
		running[0].Restart()
		behind.WaitReady()
		sameHashes(t, c)
	})
	virtual.Test(t, func(t *testing.T) {
		c := mending(t, 10000)
		fill(c)
		c.Put("k", "a value that rots")
		c.WaitApplied()
		m, rotten := c.Leader(), c.Follower()
		rotten.Reconfigure(func(c *config.Config) { c.RebuildFromPeers = false })
		diverge(rotten, "a value that rots")
		m.Kill()
		for _, page := range []int64{0, 4096} { // damages both meta pages, so that the database is unusable
			m.FlipBit(m.DatabaseFile(), page+16)
		}
		if err := m.TryStart(); err == nil || !strings.Contains(err.Error(), "no member to take it from") {
			t.Fatalf("the member used the database of one of two members that differ: %v", err)
		}
	})
}
