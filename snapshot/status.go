package snapshot

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// Info describes a file. Its JSON format is that of etcdutl.
type Info struct {
	// Hash is the CRC-32C of all buckets.
	Hash uint32 `json:"hash"`
	// Revision is the revision of the store, or 0 if nothing was ever written.
	Revision int64 `json:"revision"`
	// TotalKey is the number of live keys at that revision.
	TotalKey int `json:"totalKey"`
	// TotalSize is the size of the database in bytes, without the trailer.
	TotalSize int64 `json:"totalSize"`
	// Version is the storage version. It is empty for files of etcd 3.5 and older.
	Version string `json:"version,omitempty"`
}

// ErrIntegrity matches all errors about a database with an invalid page structure.
var ErrIntegrity = errors.New("snapshot file integrity check failed")

type integrityError struct{ problems []string }

func (e *integrityError) Error() string {
	return fmt.Sprintf("%v. %d errors found.\n%s", ErrIntegrity, len(e.problems), strings.Join(e.problems, "\n"))
}

func (e *integrityError) Is(target error) bool { return target == ErrIntegrity }

// Status checks the page structure of a file and describes the file. It does not check the trailer; Verify does.
// Errors: ErrIntegrity, ErrNotDatabase.
func Status(ctx context.Context, path string, options FileOptions) (info Info, err error) {
	err = view(ctx, path, options, func(f *backend.File) error {
		info.TotalSize = f.Size()
		version, err := metaValue(f, schema.MetaStorageVersion)
		if err != nil {
			return err
		}
		info.Version = string(version)
		if info.Hash, err = f.Hash(ctx); err != nil {
			return err
		}
		bounds, err := revision.ReadBounds(f.Scan)
		if err != nil {
			return err
		}
		info.Revision = lastUsed(bounds)
		history, err := mvcc.OpenFile(f)
		if err == nil {
			info.TotalKey, err = history.CountKeys(ctx)
		}
		return err
	})
	if errors.Is(err, backend.ErrCorrupt) {
		err = allProblems(ctx, path, err)
	}
	if err != nil {
		return Info{}, err
	}
	return info, nil
}

// allProblems returns an error with all problems of a file that could not be opened. firstErr is the error for the
// first problem.
func allProblems(ctx context.Context, path string, firstErr error) error {
	problems, err := backend.Check(ctx, path)
	if err != nil || len(problems) == 0 {
		return firstErr
	}
	return &integrityError{problems}
}
