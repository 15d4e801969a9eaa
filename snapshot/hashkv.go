package snapshot

import (
	"cmp"
	"context"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc"
)

// Errors of HashKV. They are those of the HashKV call on a server.
var (
	ErrCompacted      = mvcc.ErrCompacted
	ErrFutureRevision = mvcc.ErrFutureRevision
)

// KVHash is the hash of a history. Its JSON format is that of etcdutl.
type KVHash struct {
	Hash            uint32 `json:"hash"`
	HashRevision    int64  `json:"hashRevision"`
	CompactRevision int64  `json:"compactRevision"`
}

// HashKV hashes the history in a file up to atRevision; 0 means the newest revision. The result equals that of the
// HashKV call on a server with this file. Unlike etcdutl, it only reads the file: it takes a scheduled compaction into
// account but does not run it. Errors: ErrCompacted, ErrFutureRevision, ErrNotDatabase.
func HashKV(ctx context.Context, path string, atRevision int64, options FileOptions) (result KVHash, err error) {
	err = view(ctx, path, options, func(f *backend.File) error {
		history, err := mvcc.OpenFile(f)
		if err != nil {
			return err
		}
		result = KVHash{HashRevision: cmp.Or(atRevision, history.Revision()), CompactRevision: history.CompactRevision()}
		if result.HashRevision < result.CompactRevision {
			return ErrCompacted
		}
		result.Hash, err = history.HashKV(ctx, result.HashRevision, result.CompactRevision)
		return err
	})
	if err != nil {
		return KVHash{}, err
	}
	return result, nil
}

// HashKVAt returns the hash that a member with the same history reports for revision rev after it has completed a
// compaction at revision floor. If floor is -1, the member has never compacted. The file must contain all entries that
// such a compaction keeps. Errors: ErrFutureRevision, ErrNotDatabase.
func HashKVAt(ctx context.Context, path string, rev, floor int64, options FileOptions) (KVHash, error) {
	return hashAt(ctx, path, rev, floor, options, (*mvcc.File).HashKV)
}

// HashWithoutBump is like HashKVAt, but leaves out the entry that a restore with BumpRevision has added.
func HashWithoutBump(ctx context.Context, path string, rev, floor int64, options FileOptions) (KVHash, error) {
	return hashAt(ctx, path, rev, floor, options, (*mvcc.File).HashWithoutBump)
}

func hashAt(
	ctx context.Context, path string, rev, floor int64, options FileOptions,
	hash func(*mvcc.File, context.Context, int64, int64) (uint32, error),
) (KVHash, error) {
	result := KVHash{HashRevision: rev, CompactRevision: floor}
	err := view(ctx, path, options, func(f *backend.File) error {
		history, err := mvcc.OpenFile(f)
		if err == nil {
			result.Hash, err = hash(history, ctx, rev, floor)
		}
		return err
	})
	return result, err
}
