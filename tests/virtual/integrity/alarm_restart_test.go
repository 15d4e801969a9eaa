package integrity

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The alarm for failed rebuilds must also end if a start replaces the database.
func TestStartRepairsAfterFailedRebuilds(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t, cluster.Configure(heals))
		m := c.Follower()
		obstacle := filepath.Join(filepath.Dir(m.DatabaseFile()), "tmp-rebuild.db")
		if err := os.MkdirAll(filepath.Join(obstacle, "in the way"), 0o700); err != nil {
			t.Fatal(err)
		}
		m.DamageValue("treasurer")
		check(t, c)
		c.WaitFor(20*time.Minute, "the alarm", func() bool { return len(m.Server().Alarms()) > 0 })
		m.Stop()
		if err := os.RemoveAll(obstacle); err != nil {
			t.Fatal(err)
		}
		m.Restart()
		c.WaitFor(20*time.Minute, "the end of the alarm", func() bool { return len(c.Alarms()) == 0 })
		m.Repaired()
	})
}
