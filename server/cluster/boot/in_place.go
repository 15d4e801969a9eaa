package boot

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"sync"

	"github.com/upkeep-kv/upkeep/raftnode/wal"
)

// Open files keep working after they were deleted, moved or replaced. The member would then acknowledge
// writes that its next start cannot find, and would rename and remove files in a directory that is not its own.

// place is a path, and the open file or directory to which it should lead. The zero value accepts anything.
type place struct {
	mu     sync.Mutex
	path   string
	opened fs.FileInfo
	next   fs.FileInfo // the member is renaming this file to path; may be nil
}

func (p *place) note(path string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if info, err := os.Stat(path); err == nil {
		p.path, p.opened = path, info
	}
}

// check returns wal.ErrDisplaced if the path leads elsewhere.
func (p *place) check() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.opened == nil {
		return nil
	}
	switch now, err := os.Stat(p.path); {
	case err != nil && !errors.Is(err, fs.ErrNotExist): // proves nothing, and is left to the writes
	case os.SameFile(now, p.opened):
	case os.SameFile(now, p.next):
		p.opened, p.next = now, nil
	default:
		return fmt.Errorf("%s: %w", p.path, wal.ErrDisplaced)
	}
	return nil
}

// notePlaces remembers the directory of the open log, and the open database. Windows does not move a directory with
// open files, and there the database has no name for a moment of each swap. In a browser, nobody else has the files.
func (b *Boot) notePlaces() {
	if runtime.GOOS != "windows" && runtime.GOOS != "js" {
		b.walPlace.note(b.dir.WAL)
		b.dbPlace.note(b.dir.DB)
	}
}

// InPlace returns wal.ErrDisplaced if the path of the log or of the database no longer leads to the one that is open.
func (b *Boot) InPlace() error { return cmp.Or(b.walPlace.check(), b.dbPlace.check()) }

// beforeSwap implements backend.Config.InPlace.
func (b *Boot) beforeSwap(next string) (err error) {
	if err := b.InPlace(); err != nil {
		return err
	}
	b.dbPlace.mu.Lock()
	defer b.dbPlace.mu.Unlock()
	b.dbPlace.next, err = os.Stat(next)
	return err
}

// segmentInPlace implements wal.Options.InPlace. Cleaners of temporary files delete files before their directories.
func (b *Boot) segmentInPlace(path string) (err error) {
	defer func() { b.logDisplaced.Store(err != nil) }()
	if err := b.InPlace(); err != nil || b.walPlace.path == "" {
		return err
	}
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: %w", path, wal.ErrDisplaced)
	}
	return nil
}

// LogDisplaced reports whether the log waits for its files to return. It does not touch the disk, which may hang.
func (b *Boot) LogDisplaced() bool { return b.logDisplaced.Load() }
