package snapshot

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// ErrNotDatabase matches all errors about a file that is not a database, or is damaged.
var ErrNotDatabase = errors.New("snapshot: not a usable database")

// FileOptions are options for opening a file.
type FileOptions struct {
	// LockTimeout is how long to wait while another process, such as a running server, has the file open; 0 means
	// forever.
	LockTimeout time.Duration
}

// view opens a snapshot or database file for reading and calls fn. It checks the page structure first, so that fn does
// not encounter damaged pages. Errors about damaged pages or revisions, including those of fn, match ErrNotDatabase.
func view(ctx context.Context, path string, options FileOptions, fn func(f *backend.File) error) (err error) {
	waited := time.Now()
	for {
		f, err := backend.OpenFile(ctx, path)
		if errors.Is(err, backend.ErrLocked) && (options.LockTimeout == 0 || time.Since(waited) < options.LockTimeout) {
			if err := routine.Sleep(ctx, lockRetry); err != nil {
				return err
			}
			continue
		}
		if err == nil {
			err = errors.Join(fn(f), f.Close())
		}
		if errors.Is(err, backend.ErrCorrupt) || errors.Is(err, mvcc.ErrCorrupt) || errors.Is(err, revision.ErrMalformed) {
			err = fmt.Errorf("%w: %w", ErrNotDatabase, err)
		}
		return err
	}
}

// lockRetry is the pause between attempts to open a locked file.
const lockRetry = 100 * time.Millisecond

// metaValue returns the value of a key in the bucket `meta`, or nil if the key does not exist.
func metaValue(f *backend.File, name string) (value []byte, err error) {
	start, end := schema.KeyRange(name)
	err = f.Scan(schema.Meta, start, end, func(_, v []byte) error {
		value = append([]byte{}, v...)
		return nil
	})
	return value, err
}
