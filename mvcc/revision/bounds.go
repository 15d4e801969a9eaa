package revision

import (
	"errors"
	"fmt"

	"github.com/upkeep-kv/upkeep/backend/schema"
)

// Scan calls fn for each key of a bucket in [start,end), in ascending order. A nil end means no upper bound. Scan stops
// at the first error of fn and returns it.
type Scan func(bucket schema.Bucket, start, end []byte, fn func(k, v []byte) error) error

// Start returns the lowest database key that a change with the given main revision can have. The keys of all revisions
// in (a, b] lie in [Start(a+1), Start(b+1)).
func Start(main int64) []byte { return AppendKey(make([]byte, 0, Len), Revision{Main: main}, false) }

// Bounds describes the part of the history that a database holds.
type Bounds struct {
	// Compacted is the oldest revision that can still be read in full, or -1 if the history was never compacted.
	Compacted int64
	// Newest is the main revision of the newest change, or 0 in an empty store.
	Newest int64
	// Current is the revision at which a server starts on this database. It is 1 in an empty store.
	Current int64
}

// AllCompacted reports whether only the current revision can be read, as after a bump.
func (b Bounds) AllCompacted() bool { return b.Compacted >= b.Current }

// ReadBounds reads the bounds as a starting server does. An unfinished compaction counts as finished: it may
// have deleted revisions already, and a server completes it first. If the database has keys in another
// format, the error is ErrMalformed.
func ReadBounds(scan Scan) (b Bounds, err error) {
	if b.Newest, err = newest(scan); err != nil {
		return b, err
	}
	scheduled, finished, err := Compactions(scan)
	b.Compacted = max(scheduled, finished)
	b.Current = max(1, b.Newest, b.Compacted)
	return b, err
}

// Compactions returns the revisions of the newest scheduled compaction and of the newest finished one, or -1 if there
// is none.
func Compactions(scan Scan) (scheduled, finished int64, err error) {
	scheduled, finished = -1, -1
	err = scan(schema.Meta, nil, nil, func(k, v []byte) error {
		mark := &scheduled
		switch string(k) {
		case schema.MetaScheduledCompaction:
		case schema.MetaFinishedCompaction:
			mark = &finished
		default:
			return nil
		}
		rev, _, err := ParseKey(v)
		if err != nil {
			return fmt.Errorf("%s: %w", k, err)
		}
		*mark = rev.Main
		return nil
	})
	return scheduled, finished, err
}

// newest returns the main revision of the last change, or 0 if there is none. A Scan cannot run backwards, so newest
// finds the last change by binary search: each step asks whether any change exists at or above some revision.
func newest(scan Scan) (newest int64, err error) {
	for step := int64(1) << 62; step > 0; step >>= 1 {
		err := scan(schema.Key, Start(newest+step), nil, func(k, _ []byte) error {
			if _, _, err := ParseKey(k); err != nil {
				return err
			}
			return errFound
		})
		switch err {
		case errFound:
			newest += step
		case nil:
		default:
			return 0, err
		}
	}
	return newest, nil
}

var errFound = errors.New("found")
