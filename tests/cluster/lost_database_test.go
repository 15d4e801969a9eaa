package cluster_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The only member of a cluster rebuilds a lost database from its log.
func TestDatabaseIsRebuiltFromLog(t *testing.T) {
	var old []byte // a copy of the database from before the last raft snapshot
	for name, harm := range map[string]func(path string) error{
		"missing":   os.Remove,
		"empty":     func(path string) error { return os.Truncate(path, 0) },
		"truncated": func(path string) error { return os.Truncate(path, 9000) },
		"old":       func(path string) error { return os.WriteFile(path, old, 0o600) },
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.Members(1), shortLog())
				m := c.Member(0)
				fill(c, 30)
				m.Stop()
				var err error
				if old, err = os.ReadFile(m.DatabaseFile()); err != nil {
					t.Fatal(err)
				}
				m.Restart()
				fill(c, 100)
				before := m.Server().Revision()
				m.Stop()
				must(t, harm(m.DatabaseFile()))
				for range 2 { // the second start has nothing left to repair
					m.Restart()
					if value, _ := c.Get("k99"); value != "v99" || m.Server().Revision() != before {
						t.Errorf("k99 is %q at revision %d, want v99 at %d", value, m.Server().Revision(), before)
					}
					m.Kill()
				}
				m.Restart()
			})
		})
	}
}

func fill(c *cluster.Cluster, n int) {
	for i := range n {
		c.Put(fmt.Sprintf("k%d", i), fmt.Sprintf("v%d", i))
	}
	time.Sleep(time.Minute) // until the member takes a raft snapshot
}

// A restored member cannot rebuild its database from its log. The log has every entry since the restore, but not the
// data of the snapshot file.
func TestLogOfRestoredMemberIsNoDatabase(t *testing.T) {
	file := filepath.Join(t.TempDir(), "snapshot")
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		c.Put("restored", "v")
		c.Member(0).Snapshot(file)
	})
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), cluster.Restored(file))
		m := c.Member(0)
		fill(c, 10)
		m.Stop()
		away := m.DatabaseFile() + ".away"
		must(t, os.Rename(m.DatabaseFile(), away))
		if err := m.TryStart(); err == nil || !strings.Contains(err.Error(), "restore a snapshot") {
			t.Errorf("started without the data of the snapshot: %v", err)
		}
		m.Reconfigure(func(c *config.Config) { c.RebuildFromPeers = true })
		if err := m.TryStart(); err == nil || !strings.Contains(err.Error(), "a cluster of one member has no other to rebuild it from") {
			t.Errorf("with --rebuild-from-peers: %v", err)
		}
		must(t, os.Rename(away, m.DatabaseFile()))
		m.Restart()
	})
}
