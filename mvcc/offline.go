package mvcc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc/index"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// File gives access to the history in a database file that no server has open. It returns the same results as a Store
// on this file, but builds no index. Instead, each call scans the file, and takes memory only for its result.
type File struct {
	file       *backend.File
	bounds     revision.Bounds
	remembered int // mostRemembered, except in tests
}

// OpenFile returns the history in f. The caller remains responsible for closing f.
func OpenFile(f *backend.File) (*File, error) {
	bounds, err := revision.ReadBounds(f.Scan)
	if errors.Is(err, revision.ErrMalformed) {
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if err != nil {
		return nil, err
	}
	return &File{file: f, bounds: bounds, remembered: mostRemembered}, nil
}

// Revision returns the revision at which a server on this file starts.
func (f *File) Revision() int64 { return f.bounds.Current }

// CompactRevision returns the lowest revision that can be read, or -1 if the store was never compacted.
func (f *File) CompactRevision() int64 { return f.bounds.Compacted }

// stepBytes is the amount of work after which a scan of the file reports its progress, and rests if its context is
// paced. Each record counts with its size, plus keyOverhead.
const stepBytes = 128 << 10

// each calls fn for each record in the file and its number, oldest first. From time to time and at the end, it calls
// progress, unless that is nil, with the number of bytes read so far.
func (f *File) each(ctx context.Context, progress func(read int64) error, fn func(n int, r record) error) error {
	n, work, read := 0, 0, int64(0)
	step := func() error {
		if err := pace.Spent(ctx, work); err != nil || progress == nil {
			return err
		}
		return progress(read)
	}
	err := f.file.Scan(schema.Key, nil, nil, func(k, v []byte) error {
		r, err := parseRecord(k, v)
		if err == nil {
			err = fn(n, r)
		}
		n++
		read += int64(len(k) + len(v))
		if work += len(k) + len(v) + keyOverhead; err == nil && work >= stepBytes {
			err, work = step(), 0
		}
		return err
	})
	if err != nil {
		return err
	}
	return step()
}

// Changes calls fn for each change of the keys with a prefix, oldest first. It does not set the field Present.
func (f *File) Changes(ctx context.Context, prefix []byte, fn func(Stored) error) error {
	return f.each(ctx, nil, func(_ int, r record) error {
		c, err := r.stored()
		if err != nil || len(c.Key) == 0 || !bytes.HasPrefix(c.Key, prefix) { // a bump leaves a record without a key
			return err
		}
		return fn(c)
	})
}

// ReadChange is like Store.ReadChange.
func (f *File) ReadChange(rev revision.Revision, deletion bool, fn func(*mvccpb.KeyValue)) (found bool, err error) {
	key := revision.AppendKey(nil, rev, deletion)
	err = f.file.Scan(schema.Key, key, append(slices.Clone(key), 0), func(_, v []byte) error {
		event, err := makeEvent(rev, deletion, v)
		if err == nil {
			found = true
			fn(event.Kv)
		}
		return err
	})
	return found, err
}

// Histories is like Store.Histories.
func (f *File) Histories(ctx context.Context, q HistoryQuery) (*Histories, error) {
	first := firstKeys{limit: q.Keys + 1, keys: map[string]struct{}{}}
	span := index.NewSpan(q.Key, q.End)
	err := f.each(ctx, nil, func(_ int, r record) error {
		c, err := r.stored()
		if c.Key != nil && q.From <= c.Rev.Main && c.Rev.Main <= q.To && span.Contains(c.Key) {
			first.add(c.Key)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	h := &gathering{positions: map[string]int{}}
	for _, key := range first.sorted() {
		h.Keys = append(h.Keys, index.History{Key: key})
	}
	h.keepFirst(q.Keys)
	h.unfinished = make([]bool, len(h.Keys))
	for i := range h.Keys {
		h.positions[h.Keys[i].Key] = i
	}
	err = f.each(ctx, nil, func(_ int, r record) error {
		c, err := r.stored()
		h.add(&c, &q)
		return err
	})
	if err != nil {
		return nil, err
	}
	h.finish(q.Changes)
	return &h.Histories, nil
}

// firstKeys finds the lowest keys, at most limit. During the search, it keeps up to twice as many in memory.
type firstKeys struct {
	limit int
	keys  map[string]struct{}
	last  string // no key above this one is among the lowest; "" if such a limit is not known yet
}

func (f *firstKeys) add(key []byte) {
	if _, known := f.keys[string(key)]; known || f.last != "" && string(key) > f.last {
		return
	}
	f.keys[string(key)] = struct{}{}
	if len(f.keys) < 2*f.limit {
		return
	}
	for _, excess := range slices.Sorted(maps.Keys(f.keys))[f.limit:] {
		delete(f.keys, excess)
	}
	f.last = slices.Max(slices.Collect(maps.Keys(f.keys)))
}

func (f *firstKeys) sorted() []string {
	all := slices.Sorted(maps.Keys(f.keys))
	return all[:min(len(all), f.limit)]
}

// gathering builds the histories of known keys from changes that arrive in the order of their revisions.
type gathering struct {
	Histories
	positions map[string]int // of each key in Keys
	// The field RemovedBy of a change depends on the next change of the same key. unfinished[i] reports whether the
	// last change of Keys[i] has no next change yet.
	unfinished []bool
	held       int // number of changes in Keys
}

func (h *gathering) add(c *Stored, q *HistoryQuery) {
	i, known := h.positions[string(c.Key)]
	if !known || c.Rev.Main < q.From {
		return
	}
	key := &h.Keys[i]
	if h.unfinished[i] && len(key.Changes) > 0 {
		last := &key.Changes[len(key.Changes)-1]
		last.RemovedBy = index.RemovedBy(last.Rev, last.Deletion, c.Rev)
	}
	if h.unfinished[i] = c.Rev.Main <= q.To; !h.unfinished[i] {
		return
	}
	key.Changes = append(key.Changes, index.Change{
		Rev: c.Rev, Deletion: c.Deletion, RemovedBy: index.RemovedBy(c.Rev, c.Deletion, revision.Revision{}),
	})
	if h.held++; h.held > 2*keepSlack*q.Changes {
		h.keepSome(q.Changes)
		h.held = h.changes()
	}
}
