package integrity

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// Release 0.8.0 raises CORRUPT after failed rebuilds. This alarm must end if a start replaces the database.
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
		m.RaiseAlarm(pb.AlarmType_CORRUPT)
		m.Stop()
		if err := os.RemoveAll(obstacle); err != nil {
			t.Fatal(err)
		}
		m.Restart()
		c.WaitFor(20*time.Minute, "the end of the alarm", func() bool { return len(c.Alarms()) == 0 })
		m.Repaired()
	})
}
