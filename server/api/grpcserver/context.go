package grpcserver

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/metadata"
)

// Nearly every call has a deadline, and nearly none reaches it. context.WithDeadline would allocate, start and stop a timer for each of
// them. Instead, a call contains its own context, and all calls of a connection share a timer.

// callContext is the context of a call.
type callContext struct {
	context.Context           // has the values, and is never canceled
	deadline        time.Time // zero if there is none
	metadata        metadata.MD

	mu       sync.Mutex
	err      error
	done     chan struct{} // nil until it is needed
	children *child        // the head of a linked list
}

// child is a function that is called when its context ends. Most calls have at most one, so a list is cheaper than a map.
type child struct {
	cancel         func() // nil after stop
	previous, next *child
}

func (c *callContext) Deadline() (time.Time, bool) { return c.deadline, !c.deadline.IsZero() }

func (c *callContext) Value(key any) any {
	if key == (metadataKey{}) {
		return c.metadata
	}
	return c.Context.Value(key)
}

type metadataKey struct{}

// Metadata returns the values that the client of a call has sent under a name, which must be in lower case. They must not be modified.
// Unlike metadata.ValueFromIncomingContext, it does not copy the values, or scan all names if the name is missing.
func Metadata(ctx context.Context, name string) []string {
	if md, ok := ctx.Value(metadataKey{}).(metadata.MD); ok {
		return md[name]
	}
	return metadata.ValueFromIncomingContext(ctx, name)
}

func (c *callContext) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

func (c *callContext) Done() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.done == nil {
		if c.done = make(chan struct{}); c.err != nil {
			close(c.done)
		}
	}
	return c.done
}

// AfterFunc calls cancelChild when the context ends. Package context uses it to attach a child without a goroutine, and raftnode to end
// a proposal. cancelChild must not block, because it may be called while the connection is locked.
func (c *callContext) AfterFunc(cancelChild func()) (stop func() bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		go cancelChild() // the caller holds the lock of the child
		return func() bool { return false }
	}
	added := &child{cancel: cancelChild, next: c.children}
	if added.next != nil {
		added.next.previous = added
	}
	c.children = added
	return func() bool { return c.detach(added) }
}

// detach removes a child. It returns false if the child was removed before, or if the context has ended.
func (c *callContext) detach(old *child) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil || old.cancel == nil {
		return false
	}
	if old.previous == nil {
		c.children = old.next
	} else {
		old.previous.next = old.next
	}
	if old.next != nil {
		old.next.previous = old.previous
	}
	*old = child{}
	return true
}

// cancel ends the context and those derived from it. Only the first call has an effect.
func (c *callContext) cancel(err error) {
	c.mu.Lock()
	children := c.children
	if c.err == nil {
		c.err, c.children = err, nil
		if c.done != nil {
			close(c.done)
		}
	}
	c.mu.Unlock()
	for ; children != nil; children = children.next { // the list no longer changes
		children.cancel()
	}
}

// expiries is the timer that ends the calls of a connection at their deadlines.
type expiries struct {
	timer *time.Timer // nil until a call has a deadline
	due   time.Time   // when the timer fires; zero if it is not running
	// earliest is the earliest time at which the timer may fire again. expireCalls looks at all open calls. Without a pause, a
	// client with many calls and as many different deadlines could keep a processor busy.
	earliest time.Time
}

// expireAtLocked makes sure that the timer fires no later than the given deadline, or at expiries.earliest if that is later.
func (c *conn) expireAtLocked(deadline time.Time) {
	e := &c.expiries
	if deadline.Before(e.earliest) {
		deadline = e.earliest
	}
	if c.state == closed || !e.due.IsZero() && !deadline.Before(e.due) {
		return
	}
	if e.due = deadline; e.timer == nil {
		e.timer = time.AfterFunc(time.Until(deadline), c.expireCalls)
	} else {
		e.timer.Reset(time.Until(deadline))
	}
}

// expireCalls cancels the calls whose deadline has passed, and sets the timer for the others.
func (c *conn) expireCalls() {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.expiries.due, c.expiries.earliest = time.Time{}, now.Add(time.Duration(len(c.calls))*expiryPause)
	for _, k := range c.calls {
		if deadline, ok := k.ctx.Deadline(); ok && deadline.After(now) {
			c.expireAtLocked(deadline)
		} else if ok {
			k.ctx.cancel(context.DeadlineExceeded)
		}
	}
}
