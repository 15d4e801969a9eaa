package integrity

import (
	"slices"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The hash of a member that has compacted alone is not comparable, but this must not hide the member from the check.
func TestPeriodicCheckFindsAnotherCompaction(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.LongRun(), periodic(time.Minute))
		rev := c.Put("k", "1")
		c.Put("k", "2")
		check(t, c) // the next regular comparison is due in a day
		m := c.Follower()
		m.Stop()
		compaction := backend.Op{
			Bucket: schema.Meta, Key: []byte(schema.MetaScheduledCompaction), Value: revision.Start(rev),
		}
		if err := backend.Edit(m.DatabaseFile(), []backend.Op{compaction}); err != nil {
			t.Fatal(err)
		}
		m.Restart()
		c.WaitFor(3*time.Minute, "the alarm", func() bool { return len(corruptAlarms(c)) > 0 })
		if found := corruptAlarms(c); !slices.Equal(found, []uint64{m.Server().ID()}) {
			t.Errorf("alarms for %x, want one for %x", found, m.Server().ID())
		}
		m.Stop()
		m.Wipe() // the checks at the end of the test skip it
	})
}
