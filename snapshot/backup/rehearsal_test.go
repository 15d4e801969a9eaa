package backup_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/snapshot"
)

// A rehearsal checks the pages before it uses them. After an error, it leaves the database to its caller.
func TestFailedRehearsal(t *testing.T) {
	m, refused := newMember(t), errors.New("refused")
	must(t, m.backend.Flush(t.Context()))
	database, err := os.ReadFile(m.backend.Path())
	must(t, err)
	for _, want := range []error{refused, snapshot.ErrNotDatabase} {
		if want == snapshot.ErrNotDatabase {
			clear(database[2*4096:])
		}
		o := snapshot.RestoreOptions{
			SnapshotPath: filepath.Join(t.TempDir(), "db"), DataDir: t.TempDir(), InitialMmapBytes: 1 << 24,
		}
		must(t, os.WriteFile(o.SnapshotPath, database, 0o600))
		check := func(*mvcc.File) error { return refused }
		if err := snapshot.Rehearse(t.Context(), o, check); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
		_, err := os.Stat(filepath.Join(o.DataDir, "restore.part", "member", "snap", "db"))
		must(t, err)
	}
}
