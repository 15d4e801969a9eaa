package boot

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

// The data of a member with --wal-dir cannot be set aside in one step. While a part of its log is left, there must be a note, so that the
// next start sets the rest aside.
func TestSettingAsideIsInterrupted(t *testing.T) {
	for failing := 0; ; failing++ {
		d := NewDir(&config.Config{DataDir: t.TempDir(), WALDir: t.TempDir()})
		if err := os.MkdirAll(d.Snap, DirMode); err != nil {
			t.Fatal(err)
		}
		first := filepath.Join(d.WAL, "0000000000000000-0000000000000000.wal")
		second := filepath.Join(d.WAL, "0000000000000001-0000000000000009.wal")
		for _, path := range []string{d.DB, first, second} {
			if err := os.WriteFile(path, nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		disk := testfs.NewFaulty(vfs.OS{})
		disk.Inject(testfs.Rule{Ops: testfs.OpAny, Skip: failing, Err: errors.New("the power failed")})
		_, err := d.setMemberAside(disk, "removed")
		left, findErr := vfs.Find(d.WAL, "*.wal")
		note, noteErr := d.ReadNote()
		if findErr != nil || noteErr != nil {
			t.Fatal(findErr, noteErr)
		}
		if err == nil {
			if len(left) > 0 || note != nil {
				t.Errorf("%v and the note %v are left", left, note)
			}
			return
		}
		if len(left) == 1 && note == nil {
			t.Errorf("after %d steps, %v is left without a note", failing, left)
		}
		if _, err := os.Stat(d.DB); len(left) > 0 && err != nil {
			t.Errorf("after %d steps, %v is left without the database", failing, left)
		}
	}
}

// Old data is deleted only if this program has set it aside.
func TestOnlyOwnDirectoriesAreDropped(t *testing.T) {
	dir := NewDir(&config.Config{DataDir: t.TempDir()})
	kept := []string{"member.old", "member.old-20260101", "member.old-20260104T000000.000Z", "member.old-20260105T000000.000Z"}
	for _, name := range append(kept, "member.old-20260102T000000.000Z", "member.old-20260103T000000.000Z") {
		if err := os.Mkdir(filepath.Join(dir.Root, name), DirMode); err != nil {
			t.Fatal(err)
		}
	}
	if err := dir.dropAside(Disk{}); err != nil {
		t.Fatal(err)
	}
	entries, err := os.ReadDir(dir.Root)
	if err != nil {
		t.Fatal(err)
	}
	var left []string
	for _, e := range entries {
		left = append(left, e.Name())
	}
	if !slices.Equal(left, kept) {
		t.Errorf("%v is left, want %v", left, kept)
	}
}
