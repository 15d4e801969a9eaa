package backend

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// reaper closes transactions and files on its own goroutine. Closing them takes locks of bbolt,
// which the committer may hold while it writes to the disk. A reader that closes a view must not
// wait for these locks.
type reaper struct {
	nameless namelessFiles

	wake  chan struct{}
	done  chan struct{}
	hurry chan struct{} // closing this makes pause return at once
	mu    struct {
		sync.Mutex
		queue   []func() error
		open    int // number of files that are not yet closed
		closing bool
		err     error
	}
}

func newReaper() *reaper {
	return &reaper{wake: make(chan struct{}, 1), done: make(chan struct{}), hurry: make(chan struct{})}
}

// opened makes Backend.Close wait for one more file.
func (r *reaper) opened() {
	r.mu.Lock()
	r.mu.open++
	r.mu.Unlock()
}

func (r *reaper) failed(err error) {
	r.mu.Lock()
	r.mu.err = err
	r.mu.Unlock()
}

// closed must be called once for each call of opened, when the file has been closed. Any goroutine
// may call it.
func (r *reaper) closed(err error) {
	r.mu.Lock()
	r.mu.open--
	if err != nil {
		r.mu.err = err
	}
	r.mu.Unlock()
	r.kick()
}

// release closes a file for which opened was called. If the file has no name any more, it is first
// truncated in small steps, on a separate goroutine, unless it has a reader; see vfs.Shrink.
func (r *reaper) release(f *os.File) {
	unlinked, err := vfs.Unlinked(f)
	if unlinked {
		r.nameless.add(f)
		go func() { r.closed(errors.Join(vfs.ShrinkUntil(r.hurry, f, r.pause), f.Close())) }()
		return
	}
	r.closed(errors.Join(err, f.Close()))
}

// releaseCopy is like release, for a temporary copy, for which opened was not called.
func (r *reaper) releaseCopy(f *os.File) {
	r.opened()
	r.release(f)
}

// Discard removes a large temporary file that is on the disk of the database, and that is not open. Its space is freed
// in the background, and counts in NamelessBytes until then. After an error, the file may still exist.
func (b *Backend) Discard(path string) error {
	_, done, err := b.jobs.start(context.Background()) // keeps Close from ending the reaper meanwhile
	if err != nil {
		return err
	}
	defer done()
	f, err := vfs.OpenShared(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	err = os.Remove(path)
	b.reaper.releaseCopy(f)
	return err
}

// pause sleeps for d, or until the backend is being closed.
func (r *reaper) pause(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-r.hurry:
	}
}

func (r *reaper) add(fn func() error) {
	r.mu.Lock()
	r.mu.queue = append(r.mu.queue, fn)
	r.mu.Unlock()
	r.kick()
}

func (r *reaper) kick() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// close ends the reaper goroutine as soon as all files are closed.
func (r *reaper) close() {
	r.mu.Lock()
	r.mu.closing = true
	r.mu.Unlock()
	close(r.hurry)
	r.kick()
}

func (r *reaper) run() {
	defer close(r.done)
	for {
		r.mu.Lock()
		queue := r.mu.queue
		r.mu.queue = nil
		finished := len(queue) == 0 && r.mu.closing && r.mu.open == 0
		r.mu.Unlock()
		if finished {
			return
		}
		if len(queue) == 0 {
			<-r.wake
			continue
		}
		for _, fn := range queue {
			if err := fn(); err != nil {
				r.failed(err)
			}
		}
	}
}

// namelessFiles lists the files that take disk space although no directory shows them: the copies of snapshots, and
// old or discarded files that are being truncated.
type namelessFiles struct {
	mu    sync.Mutex
	files []*os.File
}

// add lists a file until it is closed.
func (n *namelessFiles) add(f *os.File) {
	n.bytes() // forgets the closed ones
	n.mu.Lock()
	defer n.mu.Unlock()
	if !slices.Contains(n.files, f) {
		n.files = append(n.files, f)
	}
}

func (n *namelessFiles) bytes() (sum int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.files = slices.DeleteFunc(n.files, func(f *os.File) bool {
		info, err := f.Stat()
		if err == nil {
			sum += vfs.AllocatedBytes(info)
		}
		return err != nil
	})
	return sum
}
