package budget

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// ErrCrowded is returned by Admit if the waiting requests use too much memory themselves.
var ErrCrowded = errors.New("too many requests are waiting for memory")

// TooLargeError is returned for a request whose response is larger than the budget allows.
type TooLargeError struct {
	// Bytes is the size of the response, and Limit the largest possible size.
	Bytes, Limit int64
}

func (e *TooLargeError) Error() string {
	return fmt.Sprintf("the response would take about %d MiB of memory, and this member has %d MiB for responses: "+
		"read the range in pages (limit), or unsorted with RangeStream", e.Bytes>>20, e.Limit>>20)
}

// Reserve blocks until there is memory for a response of the given size and a processor to read it, or ctx is done.
func (b *Budget) Reserve(ctx context.Context, client Client, bytes int64) (*Reservation, error) {
	return b.reserve(ctx, client, bytes, false)
}

// Admit is like Reserve, but returns ErrCrowded if many requests are waiting and one of them came from the same connection.
func (b *Budget) Admit(ctx context.Context, client Client, bytes int64) (*Reservation, error) {
	return b.reserve(ctx, client, bytes, true)
}

func (b *Budget) reserve(ctx context.Context, client Client, bytes int64, mayRefuse bool) (*Reservation, error) {
	b.mu.Lock()
	if largest := b.Largest(); bytes > largest {
		b.refused++
		b.mu.Unlock()
		return nil, &TooLargeError{Bytes: bytes, Limit: largest}
	}
	if mayRefuse && int64(b.line.len())*waitingBytes >= b.mostSmall() && b.line.has(client) {
		b.refused++
		b.mu.Unlock()
		return nil, ErrCrowded
	}
	r := &Reservation{budget: b, client: client, bytes: bytes, granted: make(chan struct{})}
	b.line.push(r)
	// admitLocked grants r if possible. If not, it counts r in inLine, so that Give grants r later.
	b.admitLocked()
	select {
	case <-r.granted:
	default:
		b.waited++
		if b.line.len() == 1 {
			b.check.Reset(checkInterval)
		}
	}
	b.mu.Unlock()
	select {
	case <-r.granted:
		return r, nil
	case <-ctx.Done():
	}
	b.mu.Lock()
	inLine := b.line.leave(r)
	// The request after r may need less memory, so that it can start now.
	b.admitLocked()
	b.mu.Unlock()
	if !inLine {
		r.Release()
	}
	return nil, ctx.Err()
}

// BeginSmall must be called before a small response is read without a reservation. It returns false if too many of them are being
// read. After the read, the caller must call EndSmall, unless BeginSmall has returned false.
func (b *Budget) BeginSmall(bytes int64) bool {
	if b.brief.Add(bytes) <= b.mostSmall() {
		return true
	}
	b.brief.Add(-bytes)
	return false
}

// EndSmall ends a read that BeginSmall has allowed.
func (b *Budget) EndSmall(bytes int64) { b.brief.Add(-bytes) }

// TryReserve reserves memory for a small response that was already read. It never blocks, and returns nil if there is no room. Most of the
// time, a small response need not wait for large ones.
func (b *Budget) TryReserve(client Client, bytes int64) *Reservation {
	if b.takeUnlisted(bytes) {
		return &Reservation{budget: b, client: client, bytes: bytes, unlisted: true}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if (b.line.len() > 0 && b.small+bytes > b.mostSmall()) || b.used()+bytes > b.total.Load() {
		return nil
	}
	r := &Reservation{budget: b, client: client, bytes: bytes, small: true}
	b.answers.Add(bytes)
	b.small += bytes
	b.reserved[r] = struct{}{}
	return r
}

// takeUnlisted reserves memory for an unlisted response, and reports whether that is allowed.
func (b *Budget) takeUnlisted(bytes int64) bool {
	if b.inLine.Load() > 0 {
		return false
	}
	total := b.total.Load()
	if b.unlisted.Add(bytes) <= total/unlistedShare && b.used() <= total {
		return true
	}
	b.give(&b.unlisted, bytes)
	return false
}

// TryReserveSpare reserves memory that a response can do without, such as a piece of its compressed copy. It never blocks, and returns nil
// if there is no room or if requests wait.
func (b *Budget) TryReserveSpare(client Client, bytes int64) *Reservation {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.line.len() > 0 || b.used()+bytes > b.total.Load() {
		return nil
	}
	r := &Reservation{budget: b, client: client, bytes: bytes, spare: true}
	b.answers.Add(bytes)
	b.reserved[r] = struct{}{}
	return r
}

// admitLocked grants waiting requests in turn, until one does not fit. Later requests that would fit have to wait too,
// since a large request might otherwise wait forever.
func (b *Budget) admitLocked() {
	b.inLine.Store(int64(b.line.len()))
	defer func() { b.inLine.Store(int64(b.line.len())) }()
	for b.reading < b.processors {
		r := b.line.first()
		if r == nil || !b.fitsLocked(r) {
			return
		}
		b.line.serve(r)
		b.reading++
		r.reading, r.since, r.served = true, time.Now(), b.Served()
		b.answers.Add(r.bytes)
		b.reserved[r] = struct{}{}
		close(r.granted)
	}
}

// fitsLocked reports whether there is memory for r. A request always fits if no other response uses memory, except for a few small ones.
// Without this rule, a waiting request that is larger than the budget after a Resize would block all others until its deadline.
func (b *Budget) fitsLocked(r *Reservation) bool {
	return (b.answers.Load() == b.small && b.small <= b.mostSmall()) || b.used()+r.bytes <= b.total.Load()
}
