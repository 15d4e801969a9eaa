package wal

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// preparer allocates the next segment in advance, so that the log only has to rename it. Shortly before the segment is needed, the preparer
// also writes zeroes to it (see fill.go).
type preparer struct {
	fs      vfs.FS
	dir     string
	options Options

	ready chan prepared
	// started receives a token when the latest segment has its final name. The preparer does not create the next segment before that,
	// because the new file could use the last file descriptor, which the rename needs. Capacity 1.
	started chan struct{}
	soon    chan struct{} // receives a token when the segment will soon be needed; capacity 1
	stop    chan struct{}
	done    sync.WaitGroup
}

type prepared struct {
	file   vfs.File
	path   string
	bytes  int64 // allocated size
	filled int64 // offset up to which zeroes were written
	err    error
}

// fillPause is the pause between two writes of zeroes. Writing a whole segment then takes a second or two, and hardly delays the syncs of
// the log.
const fillPause = 10 * time.Millisecond

// The preparer begins to write zeroes when 1/fillFrom of the current segment is used. So a member that writes little does not write a whole
// segment of zeroes after each start.
const fillFrom = 4

func startPreparer(fsys vfs.FS, dir string, options Options) *preparer {
	p := &preparer{
		fs: fsys, dir: dir, options: options,
		ready: make(chan prepared), started: make(chan struct{}, 1), soon: make(chan struct{}, 1), stop: make(chan struct{}),
	}
	p.done.Add(1)
	go p.run()
	return p
}

func (p *preparer) run() {
	defer p.done.Done()
	for {
		next := p.prepare()
		if !p.fillUntilTaken(&next) {
			if next.err == nil {
				next.file.Close()
				p.fs.Remove(next.path)
			}
			return
		}
		select {
		case <-p.started:
		case <-p.stop:
			return
		}
	}
}

// fillUntilTaken waits until the log takes the segment. Meanwhile it writes zeroes to the segment, if the log will soon need it. It returns
// false if the preparer was closed.
//
// If the segment could not be prepared, the log takes the error instead. The preparer tries again only after the log has taken the error.
// By then, a full disk may have space again.
func (p *preparer) fillUntilTaken(next *prepared) bool {
	var fillTimer <-chan time.Time // fires when more zeroes may be written; nil if none are needed
	spaceTicker := time.NewTicker(spaceRetry)
	defer spaceTicker.Stop()
	for {
		select {
		case p.ready <- *next:
			return true
		case <-p.stop:
			return false
		case <-spaceTicker.C:
			p.giveWay(next)
			continue
		case <-p.soon:
		case <-fillTimer:
			next.fillMore(p.fs)
		}
		fillTimer = nil
		if next.err == nil && next.filled < next.bytes {
			fillTimer = time.After(fillPause)
		}
	}
}

// fillMore writes zeroes to the next part of the segment.
func (n *prepared) fillMore(fsys vfs.FS) {
	if n.err != nil {
		return
	}
	end := min(n.filled+fillBytes, n.bytes)
	err := fill(n.file, n.filled, end)
	if err == nil {
		err = n.file.Datasync()
	}
	if err != nil {
		n.fail(fsys, err)
		return
	}
	n.filled = end
}

// giveWay shortens the segment if the disk has filled up since it was prepared. A member that writes little would
// otherwise hold its space forever, and refuse writes for the lack of it.
func (p *preparer) giveWay(n *prepared) {
	if n.err != nil {
		return
	}
	bytes := p.options.nextSegmentBytes(p.dir, n.bytes)
	if bytes > n.bytes/2 {
		return
	}
	// A journaling file system frees the space only with the sync.
	if err := errors.Join(n.file.Truncate(bytes), n.file.Sync()); err != nil {
		n.fail(p.fs, err)
	}
	n.bytes, n.filled = bytes, min(n.filled, bytes)
}

// fail removes the segment, and records the error.
func (n *prepared) fail(fsys vfs.FS, err error) {
	n.err = errors.Join(err, n.file.Close(), fsys.Remove(n.path))
}

func (p *preparer) prepare() prepared {
	path, bytes := filepath.Join(p.dir, "0"+tempSuffix), p.options.nextSegmentBytes(p.dir, 0)
	// While the disk is full, the log asks for a segment at every sync. Allocating the rest of the disk each time would delay these syncs.
	if p.options.shares(p.dir, 0).Free < bytes {
		return prepared{err: fmt.Errorf("%s has less than %d KiB of free space: %w", p.dir, bytes>>10, syscall.ENOSPC)}
	}
	f, err := p.fs.Create(path)
	if err != nil {
		return prepared{err: err}
	}
	err = f.Preallocate(bytes)
	if err == nil {
		err = f.Sync()
	}
	if err != nil {
		return prepared{err: errors.Join(err, f.Close(), p.fs.Remove(path))}
	}
	return prepared{file: f, path: path, bytes: bytes}
}

// neededSoon makes the preparer write zeroes to the next segment. It never blocks.
func (p *preparer) neededSoon() {
	if p.options.NoSync || p.options.NoFill {
		return
	}
	routine.Signal(p.soon)
}

// take waits for the prepared segment and returns it. The caller then owns it, and must call prepareNext once the segment has its final
// name.
func (p *preparer) take() (prepared, error) {
	next := <-p.ready
	if next.err != nil {
		p.prepareNext()
		return prepared{}, fmt.Errorf("wal: prepare the next segment: %w", next.err)
	}
	return next, nil
}

// prepareNext makes the preparer create the next segment. It does not block if it is called once after each take.
func (p *preparer) prepareNext() { p.started <- struct{}{} }

// close stops the preparer, which removes the prepared segment, and waits for it.
func (p *preparer) close() {
	close(p.stop)
	p.done.Wait()
}
