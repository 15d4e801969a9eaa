package snapshot

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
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

func TestBumpByTheClock(t *testing.T) {
	at := time.Date(2030, time.May, 1, 0, 0, 0, 0, time.UTC)
	byClock := revision.OfClock(at)
	for name, test := range map[string]struct {
		last, bump, want int64
		at               time.Time
		several          bool
	}{
		"first restore":        {last: 7, bump: DefaultBump, at: at, want: byClock},
		"a second later":       {last: 7, bump: DefaultBump, at: at.Add(time.Second), want: byClock + 100_000},
		"restored a while ago": {last: byClock - 5000, bump: DefaultBump, at: at, want: byClock},
		"ahead of the clock":   {last: byClock, bump: DefaultBump, at: at, want: byClock + DefaultBump},
		"clock is not set":     {last: 7, bump: DefaultBump, at: time.Unix(0, 0), want: 7 + DefaultBump},
		"larger bump":          {last: byClock - 5, bump: 2 * DefaultBump, at: at, want: byClock - 5 + 2*DefaultBump},
		"several members":      {last: 7, bump: DefaultBump, at: at, several: true, want: 7 + DefaultBump},
		"several, recovered":   {last: byClock - 9e6, bump: DefaultBump, at: at, several: true, want: byClock - 8e6},
		"no bump":              {last: 7, at: at, want: 7},
	} {
		f := newFixture(t)
		f.set("k", "v", 0)
		f.mark(schema.MetaScheduledCompaction, test.last)
		o := optionsFor(f.snapshot(), t.TempDir())
		o.BumpRevision, o.MarkCompacted, o.BumpAt = uint64(test.bump), test.bump > 0, test.at
		o.Name, o.InitialCluster = "a", "a=http://127.0.0.1:1"
		o.InitialAdvertisePeerURLs = []string{"http://127.0.0.1:1"}
		if test.several {
			o.InitialCluster += ",b=http://127.0.0.1:2"
		}
		if result, err := Restore(t.Context(), o); err != nil || result.Revision != test.want {
			t.Errorf("%s: %+v, %v; want revision %d", name, result, err, test.want)
		}
		if test.want < byClock {
			continue // the result is that of etcdutl, without a note
		}
		rev, err := DataRevision(t.Context(), filepath.Join(o.DataDir, "member", "snap", "db"))
		if err != nil || rev != test.last {
			t.Errorf("%s: the data has revision %d, %v; want %d", name, rev, err, test.last)
		}
	}
}
