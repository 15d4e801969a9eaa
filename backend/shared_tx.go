package backend

import (
	"cmp"
	"errors"
	"os"
	"runtime"
	"sync"
	"sync/atomic"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/backend/internal/trust"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// handle is an open bbolt file with a reference count. The backend holds a reference to its current
// handle, and every sharedTx holds one to the handle that it reads from. When the last reference
// is released, the reaper closes the file. The old file of a defragmentation thus stays open,
// without a name, until its last view is closed.
type handle struct {
	db *bolt.DB
	// file is a second descriptor of the file, beside bbolt's. It is used for reading ahead, and
	// for truncating the file when it is closed.
	file *os.File
	// unlock is set if neither descriptor holds the lock of the file; see dbfile.DB.FollowRename.
	unlock func() error
	// aside is the name that the file was given when another file replaced it. It is empty if the
	// file was not renamed.
	aside string
	// mayReturn is set if another file has replaced this one, but the directory could not be synced. A power
	// failure can then bring this file back, so it must stay complete.
	mayReturn bool
	refs      atomic.Int64
	reaper    *reaper

	trust      *trust.State
	lastCommit atomic.Pointer[trust.LastCommit] // gives each new sharedTx its sums
}

// newHandle returns a handle for db. It takes ownership of db, even if it returns an error.
func newHandle(db *bolt.DB, r *reaper, state *trust.State) (*handle, error) {
	file, err := vfs.OpenShared(db.Path(), os.O_RDWR, 0)
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	h := &handle{db: db, file: file, reaper: r, trust: state}
	h.lastCommit.Store(&trust.LastCommit{})
	h.refs.Store(1)
	r.opened()
	return h, nil
}

// firstTx creates missing buckets in a file that was just opened, and returns a sharedTx with its state.
func (h *handle) firstTx() (*sharedTx, error) {
	if err := dbfile.AddMissingBuckets(h.db); err != nil {
		return nil, err
	}
	return newSharedTx(h)
}

func (h *handle) unref() {
	if h.refs.Add(-1) == 0 {
		h.reaper.add(h.close)
	}
}

// close closes the file on a new goroutine. Closing a file can take long, and the reaper must be
// able to close transactions meanwhile.
func (h *handle) close() error {
	go func() {
		if err := h.closeFile(); err != nil {
			h.reaper.failed(err)
		}
		if h.mayReturn {
			h.reaper.closed(h.file.Close())
			return
		}
		h.reaper.release(h.file)
	}()
	return nil
}

func (h *handle) closeFile() error {
	err := dbfile.CloseSlowly(h.db, h.file, h.reaper.pause)
	if h.unlock != nil {
		err = errors.Join(err, h.unlock())
	}
	if h.aside != "" && !h.mayReturn {
		err = errors.Join(err, os.Remove(h.aside))
	}
	return err
}

// sharedTx is a read transaction that all views between two commits share.
//
// Invariants: refs is at least 1 while the sharedTx is the current one. Once refs has dropped to
// 0, it never rises again.
type sharedTx struct {
	refs    atomic.Int64
	handle  *handle
	tx      *bolt.Tx
	file    *os.File                         // file of tx, for reading ahead
	buckets [schema.BucketCount]*bolt.Bucket // the bucket Upkeep may be nil
	// cursors are reused by get, because a new cursor costs four allocations.
	cursors     sync.Pool
	index, term uint64     // index and term of the last log entry that tx contains
	sums        trust.Sums // of what the commits up to tx have written
}

// newSharedTx opens a read transaction on the committed state. The caller must hold a reference to the handle.
func newSharedTx(h *handle) (*sharedTx, error) {
	for {
		before := h.lastCommit.Load()
		shared, err := sharedTxOf(h.db, h.file)
		if err != nil {
			return nil, err
		}
		last, ok := h.lastCommit.Load(), false
		if shared.sums, ok = last.At(shared.tx.ID()); ok {
			shared.handle = h
			h.refs.Add(1)
			return shared, nil
		}
		// If commits have overtaken this call, try again.
		if err := shared.tx.Rollback(); err != nil || last == before {
			return nil, cmp.Or(err, errOldState)
		}
	}
}

// errOldState means that bbolt has silently returned to the previous state.
var errOldState = boltfile.Corruptf("the newest meta page is not valid")

// sharedTxOf returns a sharedTx without a handle. The caller must keep the file open, and must
// roll back the transaction itself.
func sharedTxOf(db *bolt.DB, file *os.File) (*sharedTx, error) {
	tx, err := dbfile.Begin(db, false)
	if err != nil {
		return nil, err
	}
	shared := &sharedTx{tx: tx, file: file}
	shared.refs.Store(1)
	if err := dbfile.Catch(shared.findBuckets); err != nil {
		return nil, errors.Join(err, tx.Rollback())
	}
	return shared, nil
}

// findBuckets looks up the buckets and the applied index, so that readers need not do it.
func (s *sharedTx) findBuckets() error {
	for b := range schema.BucketCount {
		if s.buckets[b] = s.tx.Bucket(b.Bytes()); s.buckets[b] == nil && b != schema.Upkeep {
			return boltfile.Corruptf("bucket %q is missing", b.Name())
		}
	}
	s.cursors.New = func() any { return s.buckets[schema.Key].Cursor() }
	s.index, s.term = dbfile.Applied(s.tx)
	return nil
}

// version identifies a committed state. Each file has its own sequence of transaction IDs.
type version struct {
	handle *handle
	id     int
}

func (s *sharedTx) version() version { return version{s.handle, s.tx.ID()} }

// tryRef takes a reference, unless the sharedTx has already been released.
func (s *sharedTx) tryRef() bool {
	for {
		n := s.refs.Load()
		if n <= 0 {
			return false
		}
		if s.refs.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

func (s *sharedTx) unref() {
	if s.refs.Add(-1) == 0 {
		s.handle.reaper.add(s.end)
	}
}

// unrefHere is like unref, but closes the transaction on the calling goroutine, so that the next
// transaction can reuse its pages. Only the committer may call it, because it takes bbolt's locks.
func (s *sharedTx) unrefHere() error {
	if s.refs.Add(-1) == 0 {
		return s.end()
	}
	return nil
}

func (s *sharedTx) end() error {
	err := s.tx.Rollback()
	s.handle.unref()
	return err
}

// get returns the value of a key in bucket Key, or nil if the key does not exist or its page is damaged. The bytes are
// part of the memory map, so they are valid only until the sharedTx is released.
func (s *sharedTx) get(key []byte) []byte {
	value, _ := s.lookUp(key) // the damage is recorded
	return value
}

// lookUp is like get, but also returns the error for a damaged page.
func (s *sharedTx) lookUp(key []byte) (value []byte, err error) {
	err = s.guard(schema.Key, func() error {
		c := s.cursors.Get().(*bolt.Cursor)
		k, v := c.Seek(key)
		s.cursors.Put(c)
		if string(k) == string(key) {
			value = readable(v)
		}
		return nil
	})
	return value, err
}

// readable returns v after reading its last byte. If damage has made v longer than the file, the fault occurs here,
// where it is caught, and not in the code that receives v.
func readable(v []byte) []byte {
	if len(v) > 0 {
		runtime.KeepAlive(v[len(v)-1])
	}
	return v
}

func (s *sharedTx) scan(bucket schema.Bucket, start, end []byte, fn func(k, v []byte) error) error {
	return s.guard(bucket, func() error {
		return dbfile.Scan(s.buckets[bucket], dbfile.ReadAhead{File: s.file}, start, end, fn)
	})
}

// guard calls read, which uses the pages of a bucket. If it meets a damaged page, guard records this, and returns an
// error that matches ErrCorrupt.
func (s *sharedTx) guard(bucket schema.Bucket, read func() error) error {
	return s.forCheck().Guard(bucket, read)
}

// lastRevision returns the last revision in bucket Key, or 0 if the bucket is empty.
func (s *sharedTx) lastRevision() (main, sub uint64) {
	return dbfile.LastRevision(s.buckets[schema.Key])
}

// renew opens another read transaction on the same file.
func (s *sharedTx) renew() (*sharedTx, error) {
	newer, err := newSharedTx(s.handle)
	if err == nil && newer.tx.ID() < s.tx.ID() {
		newer.unref()
		err = errOldState
	}
	if errors.Is(err, ErrCorrupt) {
		return nil, s.forCheck().Damaged(schema.Meta, err)
	}
	return newer, err
}
