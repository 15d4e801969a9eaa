package identity

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestRestoreWithoutWALDir(t *testing.T) {
	for _, place := range []string{"in the data directory", "elsewhere"} {
		t.Run(place, func(t *testing.T) {
			file, logs := filepath.Join(t.TempDir(), "snapshot"), t.TempDir()
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.Members(1))
				m := c.Member(0)
				if place == "in the data directory" {
					logs = filepath.Join(m.DataDir(), "wal")
				}
				c.Put("k", "saved")
				m.Snapshot(file)
				m.Stop()

				// A log with which the member has run is only named.
				m.Reconfigure(func(cfg *config.Config) { cfg.WALDir = logs })
				original := filepath.Join(m.DataDir(), "member", "wal")
				if err := m.TryStart(); err == nil || !strings.Contains(err.Error(), "use the one in "+original) {
					t.Fatalf("the start with a new --wal-dir: %v", err)
				}

				m.Wipe()
				_, err := snapshot.Restore(t.Context(), snapshot.RestoreOptions{
					SnapshotPath: file, Name: m.Name, DataDir: m.DataDir(),
					InitialAdvertisePeerURLs: []string{m.PeerURL()},
					InitialCluster:           config.FormatInitialCluster(cluster.Founders(1)),
				})
				if err != nil {
					t.Fatal(err)
				}
				for range 2 {
					m.Restart()
					if value, _ := c.Get("k"); value != "saved" {
						t.Errorf("the value is %q", value)
					}
				}
				if left, _ := os.ReadDir(original); len(left) > 0 {
					t.Errorf("%s still has %v", original, left)
				}
			})
		})
	}
}
