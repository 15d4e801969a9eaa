package backup_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

func TestExceeds(t *testing.T) {
	m, r := newMember(t), repository(t)
	if _, exceeds, err := r.Exceeds(t.Context(), backup.Holdings{}); exceeds || err != nil {
		t.Fatalf("an empty repository: %v, %v", exceeds, err)
	}
	const lineage = 7
	m.write("a=1")
	first, err := m.runWith(r, backup.Claim{Lineage: lineage})
	must(t, err)
	m.write("a=2")
	m.write("a=3")
	last, err := m.runWith(r, backup.Claim{Lineage: lineage, Memory: first.Memory()})
	must(t, err)
	old, branch := first.ToRevision, first.Branch.Name
	expect := func(name string, h backup.Holdings, want bool) {
		t.Helper()
		rev, got, err := r.Exceeds(t.Context(), h)
		if got != want || err != nil || (want && rev != last.ToRevision) {
			t.Errorf("%s: got %v, revision %d and %v, want %v", name, got, rev, err, want)
		}
	}
	own := func(revision int64, logEnd uint64) backup.Holdings {
		return backup.Holdings{Revision: revision, LogEnd: logEnd, Branch: branch, Lineage: lineage}
	}
	expect("no data", backup.Holdings{}, true)
	expect("an older snapshot", backup.Holdings{Revision: old, Bump: 2}, true)
	expect("a bump beyond the backups", backup.Holdings{Revision: old, Bump: 3}, false)
	expect("the newest snapshot", backup.Holdings{Revision: last.ToRevision}, false)
	expect("an old copy", own(old, first.Index), true)
	expect("a database that lags behind its log", own(old, last.Index), false)
	expect("a copy that lacks no revision", own(last.ToRevision, first.Index), false)
	expect("a forced copy", backup.Holdings{Revision: old, Branch: branch, Lineage: lineage + 1}, false)
	expect("a new member of an old copy", backup.Holdings{Revision: old, Branch: branch}, true)
	expect("another branch", backup.Holdings{Revision: old, Branch: branch[:6] + "other", Lineage: lineage}, false)

	must(t, os.WriteFile(filepath.Join(r.Location(), last.ID+".json"), []byte("rubbish"), 0o600))
	expect("no data beside a corrupt manifest", backup.Holdings{}, true)
	if _, exceeds, err := r.Exceeds(t.Context(), own(old, first.Index)); exceeds || err == nil {
		t.Errorf("an old copy beside a corrupt manifest: %v, %v", exceeds, err)
	}
}
