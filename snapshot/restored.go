package snapshot

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// CheckRestored decides on a file for which Verify has returned ErrMissingHash, for callers without an option to skip
// the hash. It returns nil if the file is a database as a restore has written it, and its pages are intact.
//
// Any other file without a hash may be incomplete, or lack the writes in its member's WAL. The error then matches
// ErrMissingHash, and says how an operator can accept this.
func CheckRestored(ctx context.Context, path string) error {
	return view(ctx, path, FileOptions{LockTimeout: time.Second}, func(f *backend.File) error {
		if _, term := f.Applied(); term != restoredTerm { // the entries of leaders have higher terms
			return notRestoredError{}
		}
		// A member that has started may have no such entry in its file yet. But it has removed the note of its restore,
		// or has no keys. Only a snapshot of etcd may be restored without a note.
		bucket, start, end := schema.Key, []byte(nil), []byte(nil)
		if f.Has(schema.Upkeep) {
			bucket = schema.Upkeep
			start, end = schema.KeyRange(schema.UpkeepRestoredFrom)
		}
		found := errors.New("found")
		if err := f.Scan(bucket, start, end, func(_, _ []byte) error { return found }); !errors.Is(err, found) {
			return cmp.Or[error](err, notRestoredError{})
		}
		return nil
	})
}

// DataRevision returns the revision whose keys a file has. For a database as a restore has written it, that is the
// restored revision without the bump, which no client has seen.
func DataRevision(ctx context.Context, path string) (rev int64, err error) {
	err = view(ctx, path, FileOptions{}, func(f *backend.File) error {
		history, err := revision.ReadBounds(f.Scan)
		from := RestoredFrom{Revision: history.Current}
		if _, term := f.Applied(); err == nil && term == restoredTerm {
			start, end := schema.KeyRange(schema.UpkeepRestoredFrom)
			err = f.Scan(schema.Upkeep, start, end, func(_, v []byte) error { return json.Unmarshal(v, &from) })
		}
		rev = from.Revision
		return err
	})
	return rev, err
}

type notRestoredError struct{}

func (notRestoredError) Is(target error) bool { return target == ErrMissingHash }

func (notRestoredError) Error() string {
	return "the file does not end with a hash; copy the snapshot again. If it is the database of a member, run " +
		"`upkeepctl snapshot restore FILE --skip-hash-check --data-dir DIR`, and use DIR/member/snap/db instead"
}

// earlierOrigin returns the note in a database that a restore has written, and from which no member has started.
// Otherwise it returns nil.
func earlierOrigin(tx *bolt.Tx) (*RestoredFrom, error) {
	meta, own := bucketOf(tx, schema.Meta), bucketOf(tx, schema.Upkeep)
	if meta == nil || own == nil {
		return nil, nil
	}
	term, _ := schema.ParseUint64(meta.Get([]byte(schema.MetaTerm)))
	note := own.Get([]byte(schema.UpkeepRestoredFrom))
	if term != restoredTerm || note == nil { // etcd leaves the note in place when it starts
		return nil, nil
	}
	from := new(RestoredFrom)
	if err := json.Unmarshal(note, from); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrNotDatabase, schema.UpkeepRestoredFrom, err)
	}
	return from, nil
}
