// Package rehearsal lets the verification of a backup take part in snapshot.Restore, without a public option.
//
// Each opening of a database walks all its pages. A rehearsal needs only two such walks, one before the restore changes
// the file and one afterward: the file is a scratch copy, so it is moved without a check, and its history is examined
// while the restore has it open.
//
// A rehearsal that fails may leave its files. The caller frees their space gradually, which does not stall the WAL.
package rehearsal

import (
	"context"

	"github.com/upkeep-kv/upkeep/mvcc"
)

// Check examines the restored history. Its error ends the restore.
type Check func(*mvcc.File) error

type contextKey struct{}

// With returns a context in which a restore is a rehearsal.
func With(ctx context.Context, check Check) context.Context {
	return context.WithValue(ctx, contextKey{}, check)
}

// From returns the check of a rehearsal, or nil for any other restore.
func From(ctx context.Context) Check {
	check, _ := ctx.Value(contextKey{}).(Check)
	return check
}
