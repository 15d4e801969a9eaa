package maintenance

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// With a retention in revisions, a restart leaves the history to watchers for a minute. This minute passes even if the
// member never runs that long, and it does not pass while the member is down.
func TestRevisionsAreKeptForAMinuteAfterRestarts(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), cluster.Configure(func(cfg *config.Config) {
			cfg.AutoCompaction = autocompact.Retention{Mode: autocompact.CompactRevision, Revisions: 5}
		}))
		m := c.Leader()
		for range 20 {
			c.Put("k", "v")
		}
		for run, wantCompacted := range []bool{false, false, true} {
			m.Stop()
			time.Sleep(time.Hour)
			m.Restart()
			time.Sleep(22 * time.Second)
			hash, err := m.Client().HashKV(t.Context(), m.ClientURL(), 0)
			if err != nil {
				t.Fatal(err)
			}
			if got := hash.CompactRevision; (got > 0) != wantCompacted {
				t.Fatalf("after %d runs of 22 s, the compacted revision is %d", run+1, got)
			}
		}
	})
}
