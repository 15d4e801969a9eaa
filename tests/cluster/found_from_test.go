package cluster_test

import (
	"path/filepath"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A client has seen revisions that the snapshot lacks. After --found-from, its watch must be canceled, unless the operator keeps the revision.
func TestFoundFromBumpsRevision(t *testing.T) {
	for name, keep := range map[string]bool{"default": false, "keep": true} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.Joined(), cluster.Members(1))
				m := c.Member(0)
				c.Put("k", "saved")
				file := filepath.Join(t.TempDir(), "snapshot")
				m.Snapshot(file)
				c.Put("k", "lost")
				m.Kill()
				m.Wipe()
				m.Reconfigure(func(cfg *config.Config) {
					cfg.FoundFrom = file
					if keep {
						cfg.FoundFromBumpRevision = 0
					}
				})
				m.Run()
				m.AwaitReady()
				resp, err := m.Client().Get(ctx, "k")
				if err != nil {
					t.Fatal(err)
				}
				want := int64(1_000_000_002)
				if keep {
					want = 2
				}
				if resp.Header.Revision != want {
					t.Fatalf("the cluster is at revision %d, want %d", resp.Header.Revision, want)
				}
				if keep {
					return
				}
				if w := <-m.Client().Watch(t.Context(), "k", clientv3.WithRev(4)); w.CompactRevision != want {
					t.Errorf("a watch of the earlier cluster receives %+v", w)
				}
			})
		})
	}
}

func TestFoundFromWithTheUsualWALDir(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined(), cluster.Members(1))
		m := c.Member(0)
		c.Put("k", "saved")
		file := filepath.Join(t.TempDir(), "snapshot")
		m.Snapshot(file)
		m.Kill()
		m.Wipe()
		m.Reconfigure(func(cfg *config.Config) {
			cfg.FoundFrom, cfg.WALDir = file, filepath.Join(cfg.DataDir, "member", "wal")
		})
		m.Run()
		m.AwaitReady()
		if resp, err := m.Client().Get(ctx, "k"); err != nil || len(resp.Kvs) != 1 {
			t.Errorf("the restored key: %v, %v", resp, err)
		}
	})
}
