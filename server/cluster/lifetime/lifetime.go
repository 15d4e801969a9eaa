// Package lifetime accompanies a member from its start to its end.
//
// A Starter decides how the member starts, and prepares its data directory for this: it founds or joins a cluster,
// forces a new one, replaces a damaged database, or sets aside the data of a removed member. Package boot executes each
// of these steps.
//
// A Tracker knows whether the running member is ready, and why it stops. A member that cannot continue may leave one
// of its boot.Notes, on which the next Starter acts.
package lifetime

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
)

// Tracker ensures that a member is stopped only once, and joins its goroutines.
//
// Each of its channels is closed at most once:
//
//	Started   the parts were opened, with or without an error
//	Ready     the member has published itself and serves clients; stays open if the member stops before that
//	Stopping  the parts are about to be closed
//	Done      all parts are closed, and all goroutines in Background have ended
type Tracker struct {
	Started, Ready, Stopping, Done chan struct{}

	logger *zap.Logger
	// close closes all parts of the member. It is called once, when Started and Stopping are closed.
	close   func() error
	closing atomic.Bool // set by the first call of Stop; later ones wait for Done
	Err     error       // the error that stopped the member, if any; written before Done is closed, read after

	Background sync.WaitGroup
}

// New returns the Tracker of a member that is starting.
func New(logger *zap.Logger, closeParts func() error) *Tracker {
	return &Tracker{
		Started: make(chan struct{}), Ready: make(chan struct{}), Stopping: make(chan struct{}), Done: make(chan struct{}),
		logger: logger, close: closeParts,
	}
}

func (l *Tracker) IsReady() bool    { return routine.Closed(l.Ready) }
func (l *Tracker) IsStopping() bool { return routine.Closed(l.Stopping) }

// Start calls open, which opens the parts of the member. If that fails, Start closes them again.
func (l *Tracker) Start(open func() error) error {
	err := open()
	close(l.Started)
	if err != nil {
		return errors.Join(advise(err), l.Stop(nil))
	}
	return nil
}

// Fail stops the member because of err, as soon as Started is closed. It does not block, so the member's own goroutines can call it.
func (l *Tracker) Fail(err error) {
	go func() { //nolint:gosec // it ends once Done is closed; Fail cannot call Stop itself, because Stop may wait for the caller of Fail
		<-l.Started
		_ = l.Stop(advise(err)) // ignore errors from closing the parts, because Err returns the cause
	}()
}

// Stop closes all parts and returns the errors from closing them. cause is the error that stops the member, or nil if the stop was
// requested. Later calls wait for the first one to finish and return nil.
func (l *Tracker) Stop(cause error) error {
	if !l.closing.CompareAndSwap(false, true) {
		<-l.Done // sync.Once is not used, because a goroutine that blocks in it stops the clock of a testing/synctest bubble
		return nil
	}
	defer close(l.Done)
	switch {
	case errors.Is(cause, boot.ErrLeft):
		l.logger.Info("the server stops", zap.String("reason", cause.Error()))
	case cause != nil:
		l.logger.Error("the server stops", zap.Error(cause))
	}
	close(l.Stopping)
	l.Err = cause
	return l.close()
}

// Run starts a goroutine for each loop. Their contexts are canceled when the member stops.
func (l *Tracker) Run(loops ...func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	l.Background.Go(func() { <-l.Stopping; cancel() })
	for _, loop := range loops {
		l.Background.Go(func() { loop(ctx) })
	}
}

// UntilStopping returns a context with the values of ctx. It is canceled when this member stops, and not when ctx ends.
func (l *Tracker) UntilStopping(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	l.Background.Go(func() {
		if routine.Await(ctx, l.Stopping) == nil {
			cancel()
		}
	})
	return ctx, cancel
}
