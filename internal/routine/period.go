package routine

import (
	"context"
	"sync/atomic"
)

// Period is a condition that comes and goes, with a context for each time that it holds. One goroutine owns it, and
// must call Begin first. Any goroutine may call Context.
type Period struct {
	ctx atomic.Pointer[context.Context]
	end context.CancelCauseFunc
}

// Begin starts a new period, unless the current one still lasts.
func (p *Period) Begin() {
	if p.end == nil || p.Context().Err() != nil {
		ctx, end := context.WithCancelCause(context.Background())
		p.end = end
		p.ctx.Store(&ctx)
	}
}

// End ends the current period, unless it has already ended.
func (p *Period) End(cause error) { p.end(cause) }

// Context returns the context of the latest period.
func (p *Period) Context() context.Context { return *p.ctx.Load() }
