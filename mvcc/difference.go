package mvcc

import (
	"bytes"
	"fmt"
	"hash/maphash"
	"iter"
	"maps"
	"slices"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc/index"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// maxDifferentKeys limits the memory of a comparison. If more keys differ, all keys count as different.
const maxDifferentKeys = 10_000

// Content is the history of a store at one moment. It remains readable after the store is replaced.
type Content struct {
	view       *backend.View
	index      *index.Index
	rev, floor int64
}

// Content returns the present history. Only the apply goroutine may call it, and it must not write to this history
// before it has closed the result.
func (s *Store) Content() *Content {
	return &Content{view: s.backend.View(), index: s.index, rev: s.Revision(), floor: s.CompactRevision()}
}

// Close releases the content.
func (c *Content) Close() { c.view.Close() }

// Compare reads two contents that should be equal. It returns a function that reports whether a key in a range has
// different histories in them; key and end select the range as in Store.Range. If the contents are at different
// revisions, or one cannot be read, all keys count as different.
func (c *Content) Compare(other *Content) (differs func(key, end []byte) bool) {
	keys, listed := c.differentKeys(other)
	return func(key, end []byte) bool {
		first, found := slices.BinarySearch(keys, string(key))
		if !listed || found || len(end) == 0 || first == len(keys) {
			return !listed || found
		}
		return bytes.Equal(end, []byte{0}) || keys[first] < string(end)
	}
}

// differentKeys returns the keys whose histories differ, in ascending order. ok is false if it cannot list them.
func (c *Content) differentKeys(other *Content) (keys []string, ok bool) {
	if c.rev != other.rev || c.floor != other.floor {
		return nil, false
	}
	var ourErr, theirErr error
	seed := maphash.MakeSeed()
	nextOurs, stopOurs := iter.Pull(func(yield func(*digest) bool) { ourErr = c.digests(seed, yield) })
	defer stopOurs()
	nextTheirs, stopTheirs := iter.Pull(func(yield func(*digest) bool) { theirErr = other.digests(seed, yield) })
	defer stopTheirs()

	different := map[string]bool{}
	ours, _ := nextOurs()
	theirs, _ := nextTheirs()
	for (ours != nil || theirs != nil) && len(different) <= maxDifferentKeys {
		switch {
		case ours != nil && theirs != nil && ours.sum == theirs.sum:
			ours, _ = nextOurs()
			theirs, _ = nextTheirs()
		case ours == nil || theirs != nil && ours.rev.GreaterThan(theirs.rev):
			different[string(theirs.key)] = true
			theirs, _ = nextTheirs()
		default:
			different[string(ours.key)] = true
			ours, _ = nextOurs()
		}
	}
	return slices.Sorted(maps.Keys(different)), len(different) <= maxDifferentKeys && ourErr == nil && theirErr == nil
}

// digest summarizes one change. It does not refer to the memory of a view.
type digest struct {
	rev revision.Revision
	key []byte
	sum uint64 // of the entry in bucket `key`
}

// digests calls yield for each change, oldest first. The digest is valid only during the call. Members delete compacted
// changes at different times, so of the changes up to the compacted revision, digests passes only those that are live.
func (c *Content) digests(seed maphash.Seed, yield func(*digest) bool) error {
	live, _, _ := c.index.Live(c.rev, c.floor, func(int) error { return nil }) // only this function could fail
	live.Sort()
	var cursor index.Cursor
	var d digest
	h := newHistoryReader(0, c.rev)
	defer h.prefetch(nil)()
	defer c.view.Prefetch(nil)
	return h.chunk(c.view, (*backend.View).ScanValues, func(r record) error {
		if !r.rev.GreaterThan(d.rev) {
			return fmt.Errorf("%w: revision %v follows revision %v", ErrCorrupt, r.rev, d.rev)
		}
		d.rev = r.rev
		if len(r.v) == 0 || r.rev.Main <= c.floor && !live.Revisions.Contains(r.rev, &cursor) {
			return nil
		}
		change, err := r.stored()
		if err != nil {
			return err
		}
		d.key = append(d.key[:0], change.Key...)
		d.sum = maphash.Bytes(seed, r.k) ^ maphash.Bytes(seed, r.v)
		if !yield(&d) {
			return errStop
		}
		return nil
	})
}
