//go:build linux

package badinput

import (
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// XFS reserves space ahead of a file that grows. Large files must take only what they need, or the disk looks full.
func TestLargeFilesOnXFS(t *testing.T) {
	longrun.Only(t)
	const mebibytes, margin = 70, 12
	disk := newLoopDisk(t, "xfs", 1024)
	value := make([]byte, 1<<20)
	// takesLittle runs write, which calls look while its file grows.
	takesLittle := func(name string, write func(look func()) error) {
		before := disk.free()
		least := before
		check(t, write(func() { least = min(least, disk.free()) }))
		if taken := (before - least) >> 20; taken > mebibytes+margin {
			t.Errorf("%s of %d MiB has taken %d MiB", name, mebibytes, taken)
		}
	}
	takesLittle("a file", func(look func()) error {
		path := filepath.Join(disk.dir, "file")
		return vfs.WriteDurably(vfs.OS{}, path+".part", path, func(w io.Writer) (err error) {
			for i := 0; i < mebibytes && err == nil; i++ {
				_, err = w.Write(value)
				look()
			}
			return err
		})
	})

	db, err := backend.Open(backend.Config{Path: filepath.Join(disk.dir, "db")})
	check(t, err)
	defer db.Close()
	for i := uint64(1); i <= mebibytes; i++ {
		batch := db.Begin()
		batch.Append(schema.AppendRevision(nil, i+1, 0, false), value)
		batch.Commit(i, 1)
	}
	check(t, db.Flush(t.Context()))
	takesLittle("a copy", func(look func()) error {
		_, err := db.Defrag(t.Context(), backend.DefragOptions{Progress: func(string, int64, int64) { look() }})
		return err
	})
}

// A copy on XFS takes no space until the original is overwritten. A start must take this space at once, where the
// reserve sees it.
func TestStartSeparatesTheDatabaseFromItsCopy(t *testing.T) {
	longrun.Only(t)
	const mebibytes = 40
	disk := newLoopDisk(t, "xfs", 1024)
	m := proc.Single(t, upkeep(t), filepath.Join(disk.dir, "data"), peerURL(t))
	for i := range mebibytes {
		_, err := m.Client().Put(t.Context(), fmt.Sprint(i), text(1<<20))
		check(t, err)
	}
	m.Stop()
	database := filepath.Join(m.DataDir, "member", "snap", "db")
	check(t, exec.Command("cp", "--reflink=always", database, filepath.Join(disk.dir, "copy")).Run())
	before := disk.free()
	m.Restart()
	m.Stop()
	if taken := (before - disk.free()) >> 20; taken < mebibytes {
		t.Errorf("the start has taken only %d MiB", taken)
	}
}
