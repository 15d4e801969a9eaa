package returning

import (
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestJoinOfARestoredCluster checks that a new member of a restored cluster receives the database. The restored data is
// in the database only, and not in the log.
func TestJoinOfARestoredCluster(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		c.Put("from", "the snapshot")
		file := filepath.Join(t.TempDir(), "backup.db")
		c.Member(0).Snapshot(file)
		restored := cluster.Start(t, cluster.Members(1), cluster.Restored(file))
		restored.Put("after", "it")
		joined := restored.AddMember(false)
		restored.WaitApplied()
		for _, key := range []string{"from", "after"} {
			resp, err := joined.Client().Get(t.Context(), key)
			if err != nil || len(resp.Kvs) != 1 {
				t.Errorf("the new member returns %v for %q, %v", resp, key, err)
			}
		}
	})
}
