package replay

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/upkeep-kv/upkeep/tests/support/shrink"
)

// Search runs the seeds from first on, one on each processor, and returns the result of the first run that fails. It calls the function passed after
// each other run. If that returns false, no further seed starts. The runs in progress are completed, because one of them may be stuck.
func (p *Program) Search(ctx context.Context, first uint64, passed func(Result) (more bool)) (failed *Result, err error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var (
		taken   atomic.Uint64
		mu      sync.Mutex // guards the results and the calls of passed
		workers sync.WaitGroup
	)
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for more := true; more; {
				result, runErr := p.Run(ctx, Plan{Seed: first + taken.Add(1) - 1}, Options{})
				mu.Lock()
				switch more = false; {
				case failed != nil || err != nil:
				case runErr != nil:
					err = runErr
					stop()
				case result.Failed:
					failed = &result
					stop()
				default:
					more = passed(result)
				}
				mu.Unlock()
			}
		})
	}
	workers.Wait()
	return failed, err
}

// Shrink leaves out parts of a failed run for as long as it fails in the same way. Each part that remains is needed: without it, the run does not
// fail like that. parts are the parts of the failed run.
func (p *Program) Shrink(ctx context.Context, failed Result, parts []Part) (Result, error) {
	smallest := failed
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	shrink.Steps(ctx, parts, func(only []Part) bool {
		result, err := p.Run(ctx, Plan{Seed: failed.Plan.Seed, Only: only}, Options{})
		if err != nil {
			cancel(err)
		} else if result.Failed && result.kind() == failed.kind() {
			smallest = result
			return true
		}
		return false
	})
	return smallest, context.Cause(ctx)
}
