package grpcserver

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// This file keeps large requests that wait for memory from blocking those that have it.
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
//
// A slow link must not be mistaken for a blocked proxy. So other traffic on the connection excuses the silence for a limited time: a client
// sends its streams in turn, and the permission to send may be queued after responses.

// Silence is measured in checks, and not with the clock, so that a pause of the member itself counts only once.
const (
	checkInterval = 250 * time.Millisecond
	// After refuseChecks without data, the waiting requests of the connection are refused. After stallChecks, the silent requests are ended.
	refuseChecks, stallChecks = 4, 20
	// Traffic excuses the silence of a request for at most excusedChecks. A blocked proxy can receive responses forever, and forward the
	// requests of other clients. The data of waiting requests excuses it for busyChecks, because their turns are long.
	excusedChecks, busyChecks = 20, 40
	// A client that sends sentBytes between two checks may have saturated a slow link. This is 128 kbit/s.
	sentBytes = 4 << 10
	// readBytes is the number of bytes that a client on a slow link reads between two checks. This is 1 Mbit/s.
	readBytes = 32 << 10
)

// errBlocking is the error of a refused request. Clients of etcd know its code and its text.
var errBlocking = status.Error(codes.ResourceExhausted, "etcdserver: too many requests")

// Intake implements Requests, and observes how the requests arrive. All methods are safe for concurrent use.
type Intake struct {
	source   Requests
	observed atomic.Int64 // len(clients), so that Count usually needs no lock

	mu      sync.Mutex
	clients map[any]*intakeConn // the connections with requests that wait or arrive
	waiting map[*LargeRequest]struct{}
}

// intakeConn contains the incomplete large requests of a connection. Intake.mu guards all fields except heard and busy.
type intakeConn struct {
	client            any
	waiting, arriving map[*LargeRequest]struct{}
	heard             atomic.Bool // whether an arriving request has received data since the last check
	busy              atomic.Bool // whether a waiting request has received data since the last check
	received          int         // bytes of any requests since the last check
	unread            int         // bytes of responses that a client on a slow link would not have read yet
	check             *time.Timer
}

// LargeRequest is a request that has not arrived completely.
type LargeRequest struct {
	memory     *Intake
	connection *intakeConn
	since      time.Time       // when it began to wait
	wait       context.Context // canceled by refuse
	refuse     context.CancelCauseFunc
	stalled    func()
	hasMemory  atomic.Bool

	// The checks since an arriving request of the connection has received data; guarded by Intake.mu.
	silence int // those that count as silence
	excused int // those at which the connection had other traffic
}

// NewIntake returns the Intake for a source of memory. If source is an Intake, it is returned itself, so that several
// servers can share it. The result is nil if source is nil.
func NewIntake(source Requests) *Intake {
	if m, ok := source.(*Intake); ok || source == nil {
		return m
	}
	return &Intake{source: source, clients: map[any]*intakeConn{}, waiting: map[*LargeRequest]struct{}{}}
}

// Reserve implements Requests. It is for a request that has already arrived. Such a request blocks no others, and is never refused.
func (m *Intake) Reserve(ctx context.Context, client any, bytes int64) (release func(), err error) {
	r := &LargeRequest{since: time.Now()}
	m.mu.Lock()
	m.waiting[r] = struct{}{}
	m.mu.Unlock()
	release, err = m.source.Reserve(ctx, client, bytes)
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.waiting, r)
	return release, err
}

// Count records that bytes of any requests were received from a client, or that bytes were written to it. It does nothing if m is nil.
func (m *Intake) Count(client any, received, written int) {
	if m == nil || m.observed.Load() == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if c := m.clients[client]; c != nil {
		c.received += received
		c.unread += written
	}
}

// Begin starts to observe a request whose rest has yet to arrive. The caller must then call Reserve on the result. It
// must call Heard whenever it receives data, and End when it expects no more.
//
// stalled must end the request. It is called with a lock held, so it must not block. It is never called after End has returned.
func (m *Intake) Begin(ctx context.Context, client any, stalled func()) *LargeRequest {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := &LargeRequest{memory: m, connection: m.connectionLocked(client), since: time.Now(), stalled: stalled}
	r.wait, r.refuse = context.WithCancelCause(ctx)
	r.connection.waiting[r] = struct{}{}
	r.Heard()
	return r
}

// Reserve blocks until there is memory for the request. If the request is refused, the error has a gRPC status. After an error, End need
// not be called.
func (r *LargeRequest) Reserve(bytes int64) (release func(), err error) {
	defer r.refuse(nil)
	m, c := r.memory, r.connection
	release, err = m.Reserve(r.wait, c.client, bytes)

	m.mu.Lock()
	defer m.mu.Unlock()
	delete(c.waiting, r)
	if err == nil {
		c.arriving[r] = struct{}{}
		r.hasMemory.Store(true)
		return release, nil
	}
	m.forgetIfIdleLocked(c)
	if context.Cause(r.wait) == errBlocking {
		err = errBlocking
	}
	return nil, err
}

// Heard records that a part of the request has arrived. It does nothing if r is nil.
func (r *LargeRequest) Heard() {
	switch {
	case r == nil:
	case r.hasMemory.Load():
		r.connection.heard.Store(true)
	default:
		r.connection.busy.Store(true)
	}
}

// End ends the observation of the request, but does not release its memory. It may be called more than once, and does nothing if r is nil.
func (r *LargeRequest) End() {
	if r == nil {
		return
	}
	r.memory.mu.Lock()
	defer r.memory.mu.Unlock()
	delete(r.connection.arriving, r)
	r.memory.forgetIfIdleLocked(r.connection)
}

func (m *Intake) connectionLocked(client any) *intakeConn {
	c := m.clients[client]
	if c == nil {
		c = &intakeConn{client: client, waiting: map[*LargeRequest]struct{}{}, arriving: map[*LargeRequest]struct{}{}}
		c.check = time.AfterFunc(checkInterval, func() { m.check(c) })
		m.clients[client] = c
		m.observed.Add(1)
	}
	return c
}

func (m *Intake) forgetIfIdleLocked(c *intakeConn) {
	if len(c.waiting)+len(c.arriving) == 0 && m.clients[c.client] == c {
		c.check.Stop()
		delete(m.clients, c.client)
		m.observed.Add(-1)
	}
}

// check refuses or ends requests of a connection that has been silent for too long.
func (m *Intake) check(c *intakeConn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.clients[c.client] != c {
		return
	}
	c.check.Reset(checkInterval)
	heard, excusable, longest := c.heard.Swap(false), c.excusableLocked(), 0
	for r := range c.arriving {
		switch {
		case heard:
			r.silence, r.excused = 0, 0
		case r.excused < excusable: // does not reset the count, or the retries of refused requests would protect a stalled one
			r.excused++
		default:
			r.silence++
			longest = max(longest, r.silence)
		}
	}
	switch {
	case longest >= stallChecks && m.isShortLocked():
		for r := range c.arriving {
			if r.silence >= stallChecks {
				r.stalled()
			}
		}
	case longest >= refuseChecks:
		for r := range c.waiting {
			if r.lacksMemory() {
				r.refuse(errBlocking)
			}
		}
	}
}

// excusableLocked returns the number of silent checks that the traffic since the last check can excuse. It must be called once in each check.
func (c *intakeConn) excusableLocked() int {
	sending := c.received >= sentBytes
	c.received, c.unread = 0, min(max(c.unread-readBytes, 0), excusedChecks*readBytes)
	switch {
	case c.busy.Swap(false):
		return busyChecks
	case sending || c.unread > 0:
		return excusedChecks
	}
	return 0
}

// lacksMemory reports whether a waiting request is blocked. Even a request that gets its memory at once counts as waiting for a moment.
func (r *LargeRequest) lacksMemory() bool { return time.Since(r.since) >= checkInterval }

// IsShort reports whether any request lacks memory.
func (m *Intake) IsShort() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.isShortLocked()
}

func (m *Intake) isShortLocked() bool {
	for r := range m.waiting {
		if r.lacksMemory() {
			return true
		}
	}
	return false
}
