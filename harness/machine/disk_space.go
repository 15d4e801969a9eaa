package machine

import (
	"encoding/binary"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// This file decides how much space a disk has, and which writes fail for lack of it.
//
// bbolt writes its files directly, so the disk knows only the least that a commit takes: its keys and values, less the
// free pages. It fails the commit if these do not fit. A commit may still exceed the disk by the unused parts of its
// pages. Copies of the database ask for the free space after each batch, and then stop by themselves.

// space describes the capacity of a disk. The zero value has the free space of the real disk.
type space struct {
	full bool  // see Machine.FillDisk
	left int64 // see Machine.LeaveOnDisk; 0 if it is not in effect
	// leftIn is the only directory for which left is reported, or "" for all.
	leftIn string
	// size is shared by the files below the directories that roots returns; see Machine.SizeDisk.
	size  int64
	roots func() []string
	copy  *sharedCopy // see Machine.CopySharingBlocks; may be nil
}

func (d *disk) changeSpace(change func(*space)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change(&d.mu.space)
}

func (d *disk) currentSpace() space {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.space
}

func (d *disk) freeBytes(dir string) (int64, error) {
	s := d.currentSpace()
	switch {
	case s.full:
		return 0, nil
	case s.left > 0 && (s.leftIn == "" || s.leftIn == dir):
		return s.left + holeBytes(filepath.Join(dir, "db")), nil
	case s.size > 0:
		return max(0, s.size-s.used()), nil
	}
	return vfs.FreeBytes(dir)
}

// lacks reports whether the disk has less than n free bytes for a write. n may be 0 or less.
func (s space) lacks(n int64) bool {
	return n > 0 && (s.full || (s.size > 0 && s.used()+n > s.size))
}

func (s space) used() (sum int64) {
	for _, root := range s.roots() {
		sum += usedBytes(root)
	}
	return sum + s.copy.ownBytes()
}

// usedBytes returns the space that the files below root take. It skips the files that are removed meanwhile.
func usedBytes(root string) (sum int64) {
	_ = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error { // the function never fails
		if err != nil || entry.IsDir() {
			return nil
		}
		if info, err := entry.Info(); err == nil && entry.Name() == "db" {
			sum += min(info.Size(), writtenBytes(path)) - holeBytes(path)
		} else if err == nil {
			sum += info.Size()
		}
		return nil
	})
	return sum
}

// holeBytes returns the size of the pages of a database that its member has returned to the disk.
func holeBytes(path string) int64 {
	written := writtenBytes(path) // first, because a commit writes its meta page last
	info, err := os.Stat(path)
	if err != nil || vfs.OverwritingOf(path) != vfs.InPlace { // the others may compress
		return 0
	}
	return max(0, min(info.Size(), written)-vfs.AllocatedBytes(info))
}

// writtenBytes returns the size of the pages of a database, or 0 if it cannot be read. bbolt extends its file ahead of
// the pages, but this part is a hole, which takes no space.
func writtenBytes(path string) int64 {
	const pageSizeAt, pagesAt = 24, 56 // in each of the two meta pages
	f, err := os.Open(path)
	if err != nil {
		return 0
	}
	defer f.Close()
	var meta [pagesAt + 8]byte
	var pageSize, pages int64
	for page := range int64(2) {
		if _, err := f.ReadAt(meta[:], page*pageSize); err != nil {
			return 0
		}
		pageSize = int64(binary.NativeEndian.Uint32(meta[pageSizeAt:]))
		pages = max(pages, int64(binary.NativeEndian.Uint64(meta[pagesAt:])))
	}
	return pages * pageSize
}
