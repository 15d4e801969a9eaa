package replay

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
)

// Search runs the seeds from first on, one on each processor, and passes each result to the function visit. When visit returns false or ctx ends,
// Search stops the other runs.
func (p *Program) Search(ctx context.Context, first uint64, visit func(Result) (more bool)) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var (
		taken    atomic.Uint64
		visiting sync.Mutex
		workers  sync.WaitGroup
	)
	errs := make([]error, runtime.GOMAXPROCS(0))
	for i := range errs {
		workers.Go(func() {
			defer stop()
			for more := true; more; {
				result, err := p.Run(ctx, Plan{Seed: first + taken.Add(1) - 1}, Options{})
				visiting.Lock()
				if ctx.Err() == nil {
					errs[i] = err
				}
				if more = ctx.Err() == nil && err == nil && visit(result); !more {
					stop()
				}
				visiting.Unlock()
			}
		})
	}
	workers.Wait()
	return errors.Join(errs...)
}

// Shrink leaves out parts of a failed run for as long as it fails in the same way. Each part that remains is needed: without it, the run does not
// fail like that. parts are the parts of the failed run.
func (p *Program) Shrink(ctx context.Context, failed Result, parts []Part) (Result, error) {
	smallest := failed
	_, err := minimize(parts, func(only []Part) (bool, error) {
		result, err := p.Run(ctx, Plan{Seed: failed.Plan.Seed, Only: only}, Options{})
		if err != nil || !result.Failed || result.kind() != failed.kind() {
			return false, err
		}
		smallest = result
		return true, nil
	})
	return smallest, err
}

// minimize returns a subset of parts that fails, and from which no single part can be removed. It tries to remove large pieces first.
func minimize(parts []Part, fails func([]Part) (bool, error)) ([]Part, error) {
	for size := (len(parts) + 1) / 2; len(parts) > 0; size = (size + 1) / 2 {
		before := len(parts)
		for end := len(parts); end > 0; end -= size {
			fewer := slices.Delete(slices.Clone(parts), max(0, end-size), end)
			if failed, err := fails(fewer); err != nil {
				return nil, err
			} else if failed {
				parts = fewer
			}
		}
		if size == 1 && len(parts) == before {
			break
		}
	}
	return parts, nil
}
