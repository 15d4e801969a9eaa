package boot

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/upkeep-kv/upkeep/raftnode/wal"
)

// Open files keep working after their directory was deleted, moved or replaced. The member would then acknowledge
// writes that its next start cannot find, and would rename and remove files in a directory that is not its own.

// place is a directory as Open has found it. Its open files keep the system from reusing its identity.
type place struct {
	path   string
	opened fs.FileInfo
}

// notePlaces remembers the directories of the open log and database.
func (b *Boot) notePlaces() {
	for _, dir := range []string{b.dir.WAL, b.dir.Snap} {
		if info, err := os.Stat(dir); err == nil && os.SameFile(info, info) { // makes Windows read the identity
			b.places = append(b.places, place{dir, info})
		}
	}
}

// InPlace returns wal.ErrDisplaced if the path of the log or of the database no longer leads to the directory that Open
// has used. Other errors of the disk prove nothing, and are left to the writes.
func (b *Boot) InPlace() error {
	for _, p := range b.places {
		if now, err := os.Stat(p.path); errors.Is(err, fs.ErrNotExist) || err == nil && !os.SameFile(p.opened, now) {
			return fmt.Errorf("%s: %w", p.path, wal.ErrDisplaced)
		}
	}
	return nil
}

// segmentInPlace implements wal.Options.InPlace. Cleaners of temporary files delete files before their directories.
func (b *Boot) segmentInPlace(path string) (err error) {
	defer func() { b.logDisplaced.Store(err != nil) }()
	if err := b.InPlace(); err != nil || len(b.places) == 0 {
		return err
	}
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: %w", path, wal.ErrDisplaced)
	}
	return nil
}

// LogDisplaced reports whether the log waits for its files to return. It does not touch the disk, which may hang.
func (b *Boot) LogDisplaced() bool { return b.logDisplaced.Load() }
