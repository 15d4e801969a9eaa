package backup_test

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

// TestFailedDirectorySync lets each sync of the repository's directory fail once, first while a backup is written and then while it is
// removed. Afterwards, and after a power failure, every backup in the list must have its data.
func TestFailedDirectorySync(t *testing.T) {
	const dir = "/backups"
	m := newMember(t)
	m.write("a=1")
	for step, done := 0, false; !done; step++ {
		disk := testfs.NewMem()
		faulty := testfs.NewFaulty(disk)
		r := backup.NewRepository(backup.NewDirectory(faulty, dir))
		check := func(when string) {
			t.Helper()
			for seed := range int64(20) {
				left := vfs.FS(disk)
				if seed > 0 {
					left = disk.CrashClone(seed)
				}
				inventory, err := backup.NewRepository(backup.NewDirectory(left, dir)).List(t.Context())
				if must(t, err); len(inventory.Problems) > 0 {
					t.Errorf("%s, step %d, seed %d: %v", when, step, seed, inventory.Problems)
				}
			}
		}
		faulty.Inject(testfs.Rule{Ops: testfs.OpSyncDir, Skip: step, Times: 1, Err: syscall.EIO})
		o := m.options(r, backup.Full)
		manifest, err := backup.Run(t.Context(), o)
		check("backup")
		if err != nil {
			if !errors.Is(err, syscall.EIO) {
				t.Fatal(err)
			}
			continue
		}
		// All syncs of the backup succeeded, so the fault is still to come.
		err = r.Remove(t.Context(), manifest)
		check("removal")
		if done = err == nil; !done {
			must(t, r.Remove(t.Context(), manifest))
			check("second removal")
		}
	}
}

// forgetful is a store that writes the manifest of a backup and then reports an error, as a bucket does if the connection breaks.
type forgetful struct{ backup.Store }

func (s forgetful) Put(ctx context.Context, name string, expected int64, write func(io.Writer) error) error {
	err := s.Store.Put(ctx, name, expected, write)
	if filepath.Ext(name) == ".json" {
		err = errors.Join(err, syscall.ECONNRESET)
	}
	return err
}

// TestManifestWithUnknownOutcome checks that a backup disappears completely if the store has its manifest, but has reported an error.
func TestManifestWithUnknownOutcome(t *testing.T) {
	m := newMember(t)
	m.write("a=1")
	r := backup.NewRepository(forgetful{backup.NewDirectory(testfs.NewMem(), "/backups")})
	if _, err := backup.Run(t.Context(), m.options(r, backup.Full)); !errors.Is(err, syscall.ECONNRESET) {
		t.Fatal(err)
	}
	inventory, err := r.List(t.Context())
	must(t, err)
	if len(inventory.Backups)+len(inventory.Problems)+len(inventory.Strays) > 0 {
		t.Errorf("backups %v, problems %v and data %v remain", inventory.Backups, inventory.Problems, inventory.Strays)
	}
}
