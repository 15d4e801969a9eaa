package snapshot

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// A cluster that starts from a restored database must know its backup, or it cannot continue the repository.
func TestSecondRestoreKeepsOrigin(t *testing.T) {
	path := historyFixture(t).snapshot()
	var notes []string
	for _, origin := range []string{"the backup", ""} {
		o := optionsFor(path, t.TempDir())
		o.Origin, o.SkipHashCheck, o.BumpRevision, o.MarkCompacted = origin, true, 100, true
		_, err := Restore(t.Context(), o)
		must(t, err)
		path = filepath.Join(o.DataDir, "member", "snap", "db")
		must(t, CheckRestored(t.Context(), path))
		must(t, view(t.Context(), path, FileOptions{}, func(f *backend.File) error {
			start, end := schema.KeyRange(schema.UpkeepRestoredFrom)
			return f.Scan(schema.Upkeep, start, end, func(_, v []byte) error {
				notes = append(notes, string(v))
				return nil
			})
		}))
	}
	if len(notes) != 2 || notes[0] != notes[1] {
		t.Errorf("the restores have left the notes %q", notes)
	}
}

func TestRestoreReplacesOnlyAStoppedMachineWithoutData(t *testing.T) {
	o := optionsFor(historyFixture(t).snapshot(), t.TempDir())
	snap, wal := filepath.Join(o.DataDir, "member", "snap"), filepath.Join(o.DataDir, "member", "wal")
	must(t, errors.Join(os.MkdirAll(snap, 0o700), os.Mkdir(wal, 0o700)))
	must(t, os.WriteFile(filepath.Join(snap, "founding.json"), nil, 0o600))
	refused := func(want string) {
		t.Helper()
		if _, err := Restore(t.Context(), o); err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("%v, want %q", err, want)
		}
	}
	for _, data := range []string{filepath.Join(snap, "db"), filepath.Join(wal, "0-0.wal")} {
		must(t, os.WriteFile(data, nil, 0o600))
		refused("it contains member")
		must(t, os.Remove(data))
	}
	if !testing.Short() { // the restore waits a second for the lock
		lock, err := backend.LockDir(wal)
		must(t, err)
		refused("stop the member first")
		must(t, lock.Close())
	}
	_, err := Restore(t.Context(), o)
	must(t, err)
	checkMember(t, o.DataDir, wal)
}
