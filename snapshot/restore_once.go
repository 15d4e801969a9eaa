package snapshot

import (
	"context"
	"errors"

	"github.com/upkeep-kv/upkeep/backend"
)

// Restore is like Plan and then Run, but reads the snapshot only once: it checks the copy while it is being written.
// BenchmarkRestore shows the gain.
func Restore(ctx context.Context, options RestoreOptions) (RestoreResult, error) {
	p, err := plan(options)
	if err != nil {
		return RestoreResult{}, err
	}
	if !options.Move && !options.SkipHashCheck {
		return p.runUnchecked(ctx)
	}
	// A file that is moved must not be lost if it is refused. A file without a hash may belong to a running member,
	// which only its lock shows. So these are checked first.
	if err := p.planSnapshot(ctx); err != nil {
		return RestoreResult{}, err
	}
	return p.Run(ctx)
}

// runUnchecked runs a plan whose snapshot has not been checked. After an error, it checks the snapshot itself. A fault
// in it is the better error to report: it names the user's file instead of the deleted copy, and a full disk does not
// hide it.
func (p *RestorePlan) runUnchecked(ctx context.Context) (RestoreResult, error) {
	if err := CheckFormat(p.options.SnapshotPath); err != nil {
		return RestoreResult{}, err
	}
	result, err := p.Run(ctx)
	if err != nil && !errors.Is(err, backend.ErrLocked) {
		if refusal := p.planSnapshot(ctx); refusal != nil && ctx.Err() == nil {
			err = refusal
		}
	}
	return result, err
}
