// Package intake keeps large requests that wait for memory from blocking those that have it.
//
// A member reads only the beginning of a large request until it has reserved memory for the rest. An HTTP/2 proxy keeps the unread bytes,
// and they count against the window that the proxy gives to the whole connection of its client. So does the HTTP server of the member.
// When this window is full, the client cannot send anything:
//
//	client ──► proxy, window of 1 MiB ──► member, memory for one request
//	A: unsent  A: nothing                 A has the memory, and waits for its bytes
//	B: sent    B: 1 MiB                   B waits for the memory of A
//
// The member cannot see the window of the proxy. It only notices that the requests with memory receive nothing. It then refuses the
// waiting requests of the same connection, so that the proxy discards their bytes. The proxy may also have sent them over another
// connection. So if the silence continues while any request waits, the member ends the silent requests, and their memory goes to others.
package intake

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Silence is measured in checks, and not with the clock, so that a pause of the member itself counts only once.
const (
	checkInterval = 250 * time.Millisecond
	// After refuseChecks without data, the waiting requests of the connection are refused. After stallChecks, the silent requests are ended.
	refuseChecks, stallChecks = 4, 20
)

// errBlocking is the error of a refused request. Clients of etcd know its code and its text.
var errBlocking = status.Error(codes.ResourceExhausted, "etcdserver: too many requests")

// Source has the memory for large requests.
type Source interface {
	// Reserve blocks until there is memory for a request, or ctx is done. client identifies the connection. release returns the memory.
	Reserve(ctx context.Context, client any, bytes int64) (release func(), err error)
}

// Memory is a Source that observes how the requests arrive. All methods are safe for concurrent use.
type Memory struct {
	source Source

	mu      sync.Mutex
	clients map[any]*connection // the connections with requests that wait or arrive
	waiting map[*Request]struct{}
}

// connection contains the incomplete large requests of a connection. Memory.mu guards all fields except heard.
type connection struct {
	client            any
	waiting, arriving map[*Request]struct{}
	heard             atomic.Bool // whether an arriving request has received data since the last check
	check             *time.Timer
}

// Request is a large request that has not arrived completely.
type Request struct {
	memory     *Memory
	connection *connection
	since      time.Time // when it began to wait
	refuse     context.CancelCauseFunc
	stalled    func()
	silence    int // consecutive checks at which the connection was silent; guarded by Memory.mu
}

// From returns the Memory for a source. If source is a Memory, it is returned itself, so that several servers can share it. The result
// is nil if source is nil.
func From(source Source) *Memory {
	if m, ok := source.(*Memory); ok || source == nil {
		return m
	}
	return &Memory{source: source, clients: map[any]*connection{}, waiting: map[*Request]struct{}{}}
}

// Reserve implements Source. It is for a request that has already arrived. Such a request blocks no others, and is never refused.
func (m *Memory) Reserve(ctx context.Context, client any, bytes int64) (release func(), err error) {
	r := &Request{since: time.Now()}
	m.mu.Lock()
	m.waiting[r] = struct{}{}
	m.mu.Unlock()
	release, err = m.source.Reserve(ctx, client, bytes)
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.waiting, r)
	return release, err
}

// Admit is like Reserve, for a request whose rest has yet to arrive. If the request is refused, the error has a gRPC status. Otherwise, the
// caller must call Request.Heard whenever it receives data, and Request.End when it expects no more.
//
// stalled must end the request. It is called with a lock held, so it must not block. It is never called after End has returned.
func (m *Memory) Admit(ctx context.Context, client any, bytes int64, stalled func()) (r *Request, release func(), err error) {
	ctx, refuse := context.WithCancelCause(ctx)
	defer refuse(nil)
	m.mu.Lock()
	c := m.connectionLocked(client)
	r = &Request{memory: m, connection: c, since: time.Now(), refuse: refuse, stalled: stalled}
	c.waiting[r] = struct{}{}
	m.mu.Unlock()

	release, err = m.Reserve(ctx, client, bytes)

	m.mu.Lock()
	defer m.mu.Unlock()
	delete(c.waiting, r)
	if err == nil {
		c.arriving[r] = struct{}{}
		return r, release, nil
	}
	m.forgetIfIdleLocked(c)
	if context.Cause(ctx) == errBlocking {
		err = errBlocking
	}
	return nil, nil, err
}

// Heard records that a part of the request has arrived. It does nothing if r is nil.
func (r *Request) Heard() {
	if r != nil {
		r.connection.heard.Store(true)
	}
}

// End ends the observation of the request, but does not release its memory. It may be called more than once, and does nothing if r is nil.
func (r *Request) End() {
	if r == nil {
		return
	}
	r.memory.mu.Lock()
	defer r.memory.mu.Unlock()
	delete(r.connection.arriving, r)
	r.memory.forgetIfIdleLocked(r.connection)
}

func (m *Memory) connectionLocked(client any) *connection {
	c := m.clients[client]
	if c == nil {
		c = &connection{client: client, waiting: map[*Request]struct{}{}, arriving: map[*Request]struct{}{}}
		c.check = time.AfterFunc(checkInterval, func() { m.check(c) })
		m.clients[client] = c
	}
	return c
}

func (m *Memory) forgetIfIdleLocked(c *connection) {
	if len(c.waiting)+len(c.arriving) == 0 && m.clients[c.client] == c {
		c.check.Stop()
		delete(m.clients, c.client)
	}
}

// check refuses or ends requests of a connection that has been silent for too long.
func (m *Memory) check(c *connection) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.clients[c.client] != c {
		return
	}
	c.check.Reset(checkInterval)
	heard, longest := c.heard.Swap(false), 0
	for r := range c.arriving {
		if r.silence++; heard {
			r.silence = 0
		}
		longest = max(longest, r.silence)
	}
	if longest < refuseChecks {
		return
	}
	refused := false
	for r := range c.waiting {
		if r.lacksMemory() {
			r.refuse(errBlocking)
			refused = true
		}
	}
	if refused || longest < stallChecks || !m.isShortLocked() {
		return
	}
	for r := range c.arriving {
		if r.silence >= stallChecks {
			r.stalled()
		}
	}
}

// lacksMemory reports whether a waiting request is blocked. Even a request that gets its memory at once counts as waiting for a moment.
func (r *Request) lacksMemory() bool { return time.Since(r.since) >= checkInterval }

// IsShort reports whether any request lacks memory.
func (m *Memory) IsShort() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.isShortLocked()
}

func (m *Memory) isShortLocked() bool {
	for r := range m.waiting {
		if r.lacksMemory() {
			return true
		}
	}
	return false
}
