package backend

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/backend/vfs"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// Snapshot is the database at one moment, as a consistent bbolt file.
//
// At first, it is read from the database file itself. That needs no disk space. But bbolt cannot
// reuse pages that the snapshot still needs, so a slow reader would make the file grow forever.
// Once too many pages are needed only by the snapshot, the snapshot is copied to a temporary file
// without a name, and bbolt can reuse these pages. pinLimit and heldShare define when this happens.
//
// A compact snapshot is read from a temporary file from the start. That file is made in short
// transactions and does not contain free pages.
type Snapshot struct {
	b           *Backend
	size        int64
	index, term uint64
	head        []byte // meta pages of the snapshot; the meta pages in the file belong to a newer state
	compact     bool
	check       snapshotCheck

	// source is the file that the snapshot is read from. It changes at most once, from the database
	// to the copy. Reads hold the lock shared.
	source struct {
		sync.RWMutex
		from    io.ReaderAt
		release func()
		shared  *sharedTx // transaction on that file; nil if the snapshot was moved to a copy
	}
	once   routine.Once
	cancel context.CancelCauseFunc // ends the copying
	joined chan struct{}
}

// Snapshots and hashes start by reading the database file. Until they end, bbolt cannot reuse the
// pages of the state that they read, so the file may grow. To release the pages, they can continue
// with a copy of this state.
//
// Every 20 seconds (pinLimit), awaitHeld checks whether the pages that bbolt cannot reuse amount to
// a quarter of the state (1/heldShare). If so, the copy is made. Before the first check, there is
// enough time to read a gigabyte while requests are served. Slow reading alone is no reason for a
// copy: if little changes, bbolt loses few pages, while a copy takes as much disk space as the
// state. The copy is made at once if these pages amount to a quarter of the room below the quota.
const (
	pinLimit  = 20 * time.Second
	heldLook  = 200 * time.Millisecond
	heldShare = 4
)

// awaitHeld blocks until a snapshot or a hash should continue with a copy, because it keeps bbolt
// from reusing too many pages. size is the size of the state that it reads, in bytes.
func (b *Backend) awaitHeld(ctx context.Context, size int64) error {
	before := b.sizes.held.Load()
	for waited := heldLook; ; waited += heldLook {
		if err := routine.Sleep(ctx, heldLook); err != nil {
			return err
		}
		held := b.sizes.held.Load()
		if waited%pinLimit == 0 && held >= size/heldShare {
			return nil
		}
		if before = min(before, held); held-before > max(b.room(), size/reservePart)/heldShare {
			return nil
		}
	}
}

// streamSizes limits the number of bytes read at a time. The limit is low while there are requests,
// because the receiver may process the bytes on the same machine, and nothing paces that work.
var streamSizes = pace.Sizes{First: 256 << 10, Most: 4 << 20}

// Snapshot writes all pending changes to the file and returns a snapshot of the state. The caller
// must close the snapshot. Backend.Close waits for this.
//
// If the file is damaged, either Snapshot or the read of the snapshot fails with an error that matches ErrCorrupt.
func (b *Backend) Snapshot(ctx context.Context) (*Snapshot, error) {
	if err := b.refuseCopy(); err != nil {
		return nil, err
	}
	return b.snapshot(ctx, !b.cfg.NoChecksums)
}

// UncheckedSnapshot is like Snapshot, but the result includes any damage. It is for keeping a file that is about to be
// replaced.
func (b *Backend) UncheckedSnapshot(ctx context.Context) (*Snapshot, error) {
	return b.snapshot(ctx, false)
}

func (b *Backend) snapshot(ctx context.Context, checked bool) (*Snapshot, error) {
	shared, err := b.pinLatest(ctx)
	if err != nil {
		return nil, err
	}
	s, err := newSnapshot(b, shared)
	if err != nil {
		shared.unref()
		return nil, err
	}
	s.source.release = shared.unref
	if checked {
		s.check.expected = shared.expectation()
	}
	copying, cancel := context.WithCancelCause(context.Background())
	s.cancel = cancel
	go s.copyLater(copying)
	return s, nil
}

func newSnapshot(b *Backend, shared *sharedTx) (*Snapshot, error) {
	s := &Snapshot{
		b: b, size: shared.tx.Size(), index: shared.index, term: shared.term,
		cancel: func(error) {}, joined: make(chan struct{}),
	}
	var err error
	if s.head, err = headOf(shared.tx); err != nil {
		return nil, err
	}
	s.source.from, s.source.shared = shared.file, shared
	b.views.Add(1)
	return s, nil
}

// headOf returns the meta pages of a transaction.
func headOf(tx *bolt.Tx) ([]byte, error) {
	w := headWriter{want: boltfile.MetaPages * tx.DB().Info().PageSize}
	if _, err := tx.WriteTo(&w); err != nil && !errors.Is(err, errHead) {
		return nil, err
	}
	return w.head, nil
}

var errHead = errors.New("the head is complete")

type headWriter struct {
	head []byte
	want int
}

func (w *headWriter) Write(p []byte) (int, error) {
	if len(w.head) >= w.want {
		return 0, errHead
	}
	w.head = append(w.head, p...)
	return len(p), nil
}

// CompactSnapshot copies the state to a separate file without free pages and returns a snapshot
// that is read from this file. Requests continue to be served.
//
// The error is ErrNoDiskSpace if the copy would not fit on the disk. The copy is verified like that
// of a defragmentation, and the error is ErrCopyDiffers if it is not equal to the original.
// progress may be nil.
func (b *Backend) CompactSnapshot(ctx context.Context, progress pace.ProgressFunc) (*Snapshot, error) {
	ctx, done, err := b.jobs.start(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	c, err := b.newCopier(ctx, progress)
	if err != nil {
		return nil, b.blame(ctx, err)
	}
	s, err := c.snapshot()
	c.stop()
	if err != nil {
		c.discard()
		if cause := context.Cause(ctx); cause != nil {
			err = cause
		}
		return nil, fmt.Errorf("snapshot of %s: %w", b.cfg.Path, b.blame(ctx, err))
	}
	return s, nil
}

// snapshot makes the copy and returns a snapshot that is read from it.
func (c *copier) snapshot() (*Snapshot, error) {
	c.b.cfg.step("snapshot copy", c.path)
	if err := c.b.AwaitCommits(c.ctx, c.b.Flush); err != nil {
		return nil, err
	}
	if err := c.copyAndCatchUp("copy", "catch up"); err != nil {
		return nil, err
	}
	// A snapshot ends with a checksum, which is computed from the copy. Without verification, the
	// checksum would confirm even a damaged copy.
	c.b.cfg.step("snapshot verify", c.path)
	if err := c.verify(); err != nil {
		return nil, err
	}
	source, err := c.cut(false)
	if err != nil {
		return nil, err
	}
	expected := source.expectation()
	err = c.catchUpWith(source)
	source.unref()
	if err != nil {
		return nil, err
	}
	c.b.cfg.step("snapshot done", c.path)
	// The copy needs no name. If the system cannot remove a mapped file, discard removes it later.
	if os.Remove(c.path) == nil {
		c.path = ""
		c.b.reaper.nameless.add(c.file)
	}
	shared, err := sharedTxOf(c.newDB, c.file)
	if err != nil {
		return nil, err
	}
	s, err := newSnapshot(c.b, shared)
	if err != nil {
		_ = shared.tx.Rollback() // an error does not matter, because the caller discards the copy
		return nil, err
	}
	s.compact, shared.written = true, source.written
	if !c.b.cfg.NoChecksums {
		s.check.expected = expected
	}
	s.source.release = func() {
		_ = shared.tx.Rollback() // an error loses nothing, because the file is only temporary
		c.discard()
	}
	close(s.joined)
	return s, nil
}

// Size returns the number of bytes that WriteTo writes.
func (s *Snapshot) Size() int64 { return s.size }

// Applied returns the index and term of the last log entry that the snapshot contains.
func (s *Snapshot) Applied() (index, term uint64) { return s.index, s.term }

// WriteTo writes the whole image to w. It is Stream without a context.
func (s *Snapshot) WriteTo(w io.Writer) (int64, error) { return s.Stream(context.Background(), w) }

// Stream writes the snapshot to w at the pace that requests allow. It may be called repeatedly. It
// reads through the file descriptor, not the memory map, so that the kernel reads ahead.
//
// It rests for reading and checking, but not for the time in w. That time includes hashing and compression, so a
// snapshot can use most of one processor. Resting for them would double the duration, and shorten the longest wait of a
// request by only a few milliseconds.
func (s *Snapshot) Stream(ctx context.Context, w io.Writer) (written int64, err error) {
	return s.streamFrom(ctx, w, 0)
}

// WriteFrom writes the snapshot to w, starting at offset.
func (s *Snapshot) WriteFrom(w io.Writer, offset int64) (written int64, err error) {
	return s.streamFrom(context.Background(), w, offset)
}

func (s *Snapshot) streamFrom(ctx context.Context, w io.Writer, at int64) (written int64, err error) {
	job := s.b.cfg.Pace.Start(streamSizes)
	defer job.Close()
	buffer := make([]byte, streamSizes.Most)
	for at < s.size {
		piece := buffer[:min(int64(job.Size()), s.size-at)]
		if err := s.readChecked(ctx, job, piece, at); err != nil {
			return written, err
		}
		began := time.Now()
		n, err := w.Write(piece)
		job.Waited(time.Since(began))
		if written, at = written+int64(n), at+int64(n); err != nil {
			return written, err
		}
		job.Progress(float64(at) / float64(s.size))
		if err := job.Rest(ctx); err != nil {
			return written, err
		}
	}
	return written, nil
}

func (s *Snapshot) readAt(p []byte, offset int64) error {
	n := 0
	if offset < int64(len(s.head)) {
		n = copy(p, s.head[offset:])
	}
	s.source.RLock()
	defer s.source.RUnlock()
	_, err := s.source.from.ReadAt(p[n:], offset+int64(n))
	return err
}

// Scan reads a bucket of the snapshot; see View.Scan. It must be called soon after the snapshot was
// taken: it returns an error once the snapshot has been moved to a copy.
func (s *Snapshot) Scan(bucket schema.Bucket, start, end []byte, fn func(k, v []byte) error) error {
	s.source.RLock()
	defer s.source.RUnlock()
	if s.source.shared == nil {
		return errors.New("backend: the snapshot was moved to a copy and can no longer be scanned")
	}
	return s.source.shared.scan(bucket, start, end, fn)
}

// Close releases the snapshot. Closing it more than once has no effect.
func (s *Snapshot) Close() error {
	s.once.Do(func() {
		s.cancel(ErrClosed)
		<-s.joined
		s.b.views.Add(-1)
		s.source.Lock()
		defer s.source.Unlock()
		s.check.close()
		s.source.shared = nil
		s.source.release()
	})
	return nil
}

// copyLater waits until the snapshot keeps bbolt from reusing too many pages. It then moves the
// snapshot from the database file to a copy. If the copy fails, the snapshot continues to use the
// database file.
func (s *Snapshot) copyLater(ctx context.Context) {
	defer close(s.joined)
	if s.b.awaitHeld(ctx, s.size) != nil {
		return
	}
	debt, done := s.b.Freeing()
	defer done(ctx)
	file, err := s.copyImage(ctx, debt)
	switch {
	case err != nil && ctx.Err() != nil:
		return
	case err != nil:
		s.b.cfg.Logger.Warn("could not copy a snapshot that is being read slowly; until the snapshot is closed, "+
			"the database cannot reuse space and may grow", zap.String("path", s.b.cfg.Path),
			zap.Int64("size-bytes", s.size), zap.Error(err))
		return
	}
	s.source.Lock()
	defer s.source.Unlock()
	s.check.close()
	s.source.release()
	s.source.from, s.source.shared = file, nil
	s.source.release = func() {
		s.b.reaper.opened()
		s.b.reaper.release(file)
	}
}

// copyImage copies the pages of the snapshot to a temporary file without a name.
func (s *Snapshot) copyImage(ctx context.Context, debt *pace.Debt) (_ *os.File, err error) {
	if err := s.b.checkRoom(s.size); err != nil {
		return nil, err
	}
	file, err := vfs.CreateTemp(dirAndName(s.b.cfg.Path))
	if err != nil {
		return nil, err
	}
	s.b.cfg.step("snapshot image", file.Name())
	err = os.Remove(file.Name())
	s.b.reaper.nameless.add(file)
	defer func() {
		if err != nil {
			s.b.reaper.opened()
			s.b.reaper.release(file)
		}
	}()
	job := s.b.cfg.Pace.Start(copySizes)
	defer job.Close()
	buffer := make([]byte, copySizes.Most)
	for at := int64(0); err == nil && at < s.size; {
		piece := buffer[:min(int64(job.Size()), s.size-at)]
		if err = s.readChecked(ctx, job, piece, at); err != nil {
			break
		}
		if _, err = file.WriteAt(piece, at); err != nil {
			break
		}
		// Until the copy is complete, writes may take half of the room.
		share := float64(max(s.b.room(), 0)/2/pageFactor) / float64(s.size-at)
		debt.Pay(int64(min(share, 1) * float64(len(piece))))
		at += int64(len(piece))
		if err = vfs.WriteBack(file); err != nil {
			break
		}
		if err = s.b.writeCache(job, s.source.shared, at-int64(len(piece)), at); err != nil {
			break
		}
		if err = s.b.stillHasRoom(s.size - at); err == nil {
			err = job.Rest(ctx)
		}
	}
	return file, err
}
