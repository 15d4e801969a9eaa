package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/walpb"
)

// ErrReleased is returned for entries that are not in the log: their segments have been deleted, or a snapshot from the leader has replaced
// them.
var ErrReleased = errors.New("wal: this part of the log was released")

// Reader reads committed entries from the files of a log, while a WAL may append to them. It has one segment in memory at a time.
//
// The log may contain several entries with the same index, because a new leader replaces entries that the old one could not commit. So the
// reader holds each entry back until it reads a hard state whose commit index covers the entry. If the entry is replaced before that, the
// reader drops it.
type Reader struct {
	fs  vfs.FS
	dir string
	// next is the index of the next entry to return.
	next uint64
	// flushedCommit is the field of the WAL.
	flushedCommit *atomic.Uint64

	buf []byte // the memory for a segment, reused for the next one
	// pending contains entries that were read but are not known to be committed yet, beginning with the next one to return.
	pending []*raftpb.Entry
}

// ReadFrom returns a reader for the entry at index and all later ones. One goroutine may use it while another one uses w.
func (w *WAL) ReadFrom(index uint64) *Reader {
	return &Reader{fs: w.fs, dir: w.dir, next: index, flushedCommit: &w.flushedCommit}
}

// BytesFrom returns the approximate size of the log after the entry with the given index. ok is false if that entry is no longer in the
// files. Any goroutine may call it.
func (w *WAL) BytesFrom(index uint64) (bytes int64, ok bool, err error) {
	segs, err := listSegments(w.fs, w.dir)
	if err != nil {
		return 0, false, err
	}
	at := holding(segs, index)
	if at < 0 {
		return 0, false, nil
	}
	bytes = w.Offset()
	for i, s := range segs[at : len(segs)-1] {
		info, err := w.fs.Stat(filepath.Join(w.dir, s.name()))
		if errors.Is(err, fs.ErrNotExist) {
			return 0, false, nil // deleted by Release after the segments were listed
		}
		if err != nil {
			return 0, false, err
		}
		size := info.Size()
		if i == 0 {
			// The first segment also contains earlier entries. Subtract their approximate size, as if all entries were equally large.
			size -= int64(float64(size) * float64(index-s.first) / float64(max(1, segs[at+1].first-s.first)))
		}
		bytes += size
	}
	return max(0, bytes), true, nil
}

// Next returns the index of the first entry that the next call of Read returns.
func (r *Reader) Next() uint64 { return r.next }

// Read calls fn with the committed entries, in order and without gaps, up to the current end of the log. The next call continues from
// there. fn may keep the entries. Read returns ErrReleased if the next entry is no longer in the log.
// It returns a *CorruptError if damage hides a committed entry.
func (r *Reader) Read(fn func([]*raftpb.Entry) error) error {
	commit := r.flushedCommit.Load() // before the files are read, so that they contain it
	segs, err := listSegments(r.fs, r.dir)
	if err != nil {
		return err
	}
	at := holding(segs, r.next)
	if at < 0 {
		return fmt.Errorf("%w: entry %d", ErrReleased, r.next)
	}
	r.pending = nil
	d := &decoder{}
	for i, s := range segs[at:] {
		path := filepath.Join(r.dir, s.name())
		d.seg, d.zeroes, err = readSegment(r.fs, path, r.buf)
		if errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%w: entry %d", ErrReleased, r.next)
		}
		if err != nil {
			return err
		}
		last := at+i == len(segs)-1
		if !last {
			// A full segment can end with a value that ends in zeroes. These zeroes must be read, too.
			d.extend()
		}
		r.buf, d.off = d.seg[:0], 0
		if err := r.segment(d, fn); err != nil {
			return err
		}
		// The last segment may end in a record that is being written. All others must be readable up to their end.
		if !last && !allZero(d.seg[d.off:]) {
			return corrupt(path, d.off, "a record that was synced cannot be read")
		}
		if last && r.next <= commit {
			return corrupt(path, d.off, "entry %d cannot be read, but entries up to %d are committed", r.next, commit)
		}
	}
	return nil
}

// holding returns the position of the segment that contains the committed entry with the given index, or -1 if that segment was deleted.
// The names of the segments are sufficient for this: each contains the index of the first new entry, and committed entries are never
// replaced.
func holding(segs []segment, index uint64) int {
	for i := len(segs) - 1; i >= 0; i-- {
		if segs[i].first <= index {
			return i
		}
	}
	return -1
}

func (r *Reader) segment(d *decoder, fn func([]*raftpb.Entry) error) error {
	for {
		f, err := d.next()
		if err != nil {
			return nil // no error yet: the caller decides whether the log ends here or is damaged
		}
		switch f.typ {
		case TypeEntry:
			e := &raftpb.Entry{}
			if err := proto.Unmarshal(f.data, e); err != nil {
				return err
			}
			if err := r.hold(e); err != nil {
				return err
			}
		case TypeSnapshot:
			snap := &walpb.Snapshot{}
			if err := snap.UnmarshalVT(f.data); err != nil {
				return err
			}
			if r.replacedBy(snap) {
				return fmt.Errorf("%w: entry %d", ErrReleased, r.next)
			}
		case TypeState:
			hs := &raftpb.HardState{}
			if err := proto.Unmarshal(f.data, hs); err != nil {
				return err
			}
			if err := r.deliver(hs.GetCommit(), fn); err != nil {
				return err
			}
		}
	}
}

// hold keeps an entry until it is known to be committed. It drops pending entries with the same or a higher index.
func (r *Reader) hold(e *raftpb.Entry) error {
	index := e.GetIndex()
	if index < r.next {
		r.pending = nil
		return nil
	}
	at := index - r.next
	if at > uint64(len(r.pending)) {
		// A snapshot from the leader has replaced the entries before this one.
		return fmt.Errorf("%w: entry %d", ErrReleased, r.next+uint64(len(r.pending)))
	}
	r.pending = append(r.pending[:at], e)
	return nil
}

// replacedBy reports whether a snapshot from the leader has replaced the next entry to return. The log then does not contain the committed
// entries up to the snapshot, and the pending entries were never committed. A snapshot record that the member has written for its own state
// replaces nothing: the log contains the committed entry at its index.
func (r *Reader) replacedBy(snap *walpb.Snapshot) bool {
	if snap.GetIndex() < r.next {
		return false
	}
	at := snap.GetIndex() - r.next
	return at >= uint64(len(r.pending)) || r.pending[at].GetTerm() != snap.GetTerm()
}

func (r *Reader) deliver(commit uint64, fn func([]*raftpb.Entry) error) error {
	if commit < r.next || len(r.pending) == 0 {
		return nil
	}
	n := min(commit-r.next+1, uint64(len(r.pending)))
	ready := r.pending[:n:n]
	r.pending, r.next = r.pending[n:], r.next+n
	return fn(ready)
}
