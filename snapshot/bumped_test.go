package snapshot

import (
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/backend/schema"
)

// TestRevisionWithoutEntry uses a store whose current revision has no entry, as after an online restore.
func TestRevisionWithoutEntry(t *testing.T) {
	f := newFixture(t)
	f.set("k", "v", 0)
	f.mark(schema.MetaScheduledCompaction, 1002)
	f.mark(schema.MetaFinishedCompaction, 1002)
	path := f.snapshot()
	if info, err := Status(t.Context(), path, FileOptions{}); err != nil || info.Revision != 1002 {
		t.Errorf("status: %+v, %v", info, err)
	}
	o := optionsFor(path, filepath.Join(t.TempDir(), "d"))
	o.BumpRevision, o.MarkCompacted = 1000, true
	if result, err := Restore(t.Context(), o); err != nil || result.Revision != 2002 || result.CompactRevision != 2002 {
		t.Errorf("restore: %+v, %v", result, err)
	}
}
