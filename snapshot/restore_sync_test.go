package snapshot

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/upkeep-kv/upkeep/internal/simdisk"
)

// refusingDisk refuses to sync one directory, like a file system that does not support this.
type refusingDisk struct{ dir string }

func (refusingDisk) Sync(*os.File) error { return nil }

func (d refusingDisk) SyncDir(name string) error {
	if name == d.dir {
		return &os.PathError{Op: "sync", Path: name, Err: syscall.EINVAL}
	}
	return nil
}

// TestRestoreWithRefusedSync allows a refusal only for the directory that contains the data directory.
func TestRestoreWithRefusedSync(t *testing.T) {
	path := historyFixture(t).snapshot()
	for dir, want := range map[string]error{
		".":                             nil,
		"data":                          syscall.EINVAL,
		"data/restore.part":             syscall.EINVAL,
		"data/restore.part/member":      syscall.EINVAL,
		"data/restore.part/member/snap": syscall.EINVAL,
	} {
		root := t.TempDir()
		unmount := simdisk.Mount(root, refusingDisk{filepath.Join(root, dir)})
		_, err := Restore(t.Context(), RestoreOptions{
			SnapshotPath: path, DataDir: filepath.Join(root, "data"), WALDir: filepath.Join(t.TempDir(), "wal"),
			InitialMmapBytes: 1 << 24,
		})
		unmount()
		if !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", dir, err, want)
		}
	}
}
