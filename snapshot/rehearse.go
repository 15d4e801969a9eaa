package snapshot

import (
	"context"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc"
)

// Rehearse restores a scratch copy of a database into a scratch directory, and calls check with the restored history.
// Package backup verifies backups in this way.
//
// Each opening of a database walks all its pages. A rehearsal needs only two such walks, one before it changes the file
// and one afterward. So unlike Restore, it moves the file before any check, and may lose it. It does not check a hash.
//
// The caller must remove the data directory, also after an error. It can free the space gradually, which does not
// stall the WAL of a member on the same disk.
func Rehearse(ctx context.Context, options RestoreOptions, check func(*mvcc.File) error) error {
	options.Move = true
	p, err := plan(options)
	if err != nil {
		return err
	}
	p.examine = func(f *backend.File) error {
		history, err := mvcc.OpenFile(f)
		if err != nil {
			return err
		}
		return check(history)
	}
	if err := p.build(ctx, new(RestoreResult)); err != nil {
		return err
	}
	return p.publish()
}
