package identity

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/datadir"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// With --rebuild-from-peers, a member whose log is unusable gets a new ID, but only once a majority runs without it.
func TestDamagedLogIsReplaced(t *testing.T) {
	junk := func(m *cluster.Member) error { return os.WriteFile(m.LogFiles()[0], []byte("this is no log"), 0o600) }
	for name, damage := range map[string]func(*cluster.Member) error{
		"junk":    junk,
		"short":   func(m *cluster.Member) error { return os.Truncate(m.LogFiles()[0], 512) },
		"missing": func(m *cluster.Member) error { return os.RemoveAll(filepath.Dir(m.LogFiles()[0])) },
		"created by etcd": func(m *cluster.Member) error {
			return errors.Join(junk(m), os.Remove(smallFile(m, datadir.LogID)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t)
				c.Put("k", "v")
				time.Sleep(time.Second)
				m, down := c.Member(0), c.Member(1)
				old := m.Status().Header.MemberId
				m.Stop()
				down.Stop()
				succeed(t, damage(m))
				m.Reconfigure(func(cfg *config.Config) { cfg.RebuildFromPeers = true })
				m.Run()
				time.Sleep(20 * time.Second)
				if _, err := os.Stat(smallFile(m, datadir.Note)); err == nil {
					t.Fatal("the readmission has begun without a majority")
				}
				down.Run()
				m.AwaitReady()
				c.Wait("the member to vote", m.IsVoter)
				if !has(t, m, "k") || m.Status().Header.MemberId == old {
					t.Error("the member lacks the key, or still has its old ID")
				}
			})
		})
	}
}
