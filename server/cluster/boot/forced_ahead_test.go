package boot_test

import (
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The database has applied more entries than the log contains. --force-new-cluster must not append entries after this gap.
func TestForcedWithDatabaseAheadOfLog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(2))
		c.Put("k", "v")
		c.WaitApplied()
		m, lost := c.Member(0), c.Member(1)
		m.Stop()
		lost.Kill()
		c.Forget(lost)
		applied := appliedIndexOf(t, m)
		setApplied := func(index uint64) {
			op := backend.Op{Bucket: schema.Meta, Key: []byte(schema.MetaConsistentIndex), Value: schema.Uint64(index)}
			if err := backend.Edit(m.DatabaseFile(), []backend.Op{op}); err != nil {
				t.Fatal(err)
			}
		}
		setApplied(applied + 100)
		m.Reconfigure(func(c *config.Config) { c.ForceNewCluster = true })
		if err := m.TryStart(); err == nil || !strings.Contains(err.Error(), "the log has lost its end") {
			t.Fatalf("the start returns %v", err)
		}
		setApplied(applied) // the refused start has left the log intact
		m.Restart()
		if v, _ := c.Get("k"); v != "v" {
			t.Errorf("k is %q", v)
		}
	})
}
