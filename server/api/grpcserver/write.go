package grpcserver

import (
	"runtime"
	"slices"
	"sync"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/mem"
)

// Calls with something to send take turns, one DATA frame at a time. They wait in two lines:
//
//	ready     can send now, as far as the window of their own stream is concerned
//	starved   have found the window of the connection empty; they go first when it grows
//
// A call whose own window is empty is in neither line, until the client permits more.

// line is a doubly linked list of calls.
type line struct{ first, last *call }

// batchBytes is the size from which a batch is written without adding more frames.
const batchBytes = 32 << 10

// batch contains the frames for one write to a connection.
type batch struct {
	frames []byte
	copied mem.BufferSlice // the buffers that were copied completely; they are freed after the write
}

var batches = sync.Pool{New: func() any { return new(batch) }}

// flushLocked makes sure that everything that can be sent will be written. It does not block.
func (c *conn) flushLocked() {
	if c.beginWritingLocked() {
		c.server.workers.start(c)
	}
}

// beginWritingLocked reports whether there is something to write, and nobody to write it. If so, the caller must call run, or give c to a worker.
func (c *conn) beginWritingLocked() bool {
	idle := len(c.control) == 0 && c.nextInLineLocked() == nil
	if c.writing || idle || c.state == closed {
		return false
	}
	c.writing = true
	return true
}

// run writes to the connection until nothing is left that can be sent.
func (c *conn) run() {
	c.mu.Lock()
	if len(c.calls) > 1 {
		c.mu.Unlock()
		runtime.Gosched() // other handlers may be about to send, too
		c.mu.Lock()
	}
	b := batches.Get().(*batch)
	defer batches.Put(b)
	for c.fillLocked(b) {
		var answered func()
		if c.pings.answered {
			answered, c.answered = c.answered, nil
		}
		c.mu.Unlock()
		if answered != nil {
			answered()
		}
		n, err := c.socket.Write(b.frames)
		c.written.Add(int64(n))
		c.requests.Count(c, 0, n)
		b.copied.Free()
		clear(b.copied)
		b.frames, b.copied = b.frames[:0], b.copied[:0]
		if err != nil {
			c.close()
		}
		c.mu.Lock()
	}
	c.writing = false
	c.lingerIfDoneLocked()
	c.mu.Unlock()
}

// fillLocked adds the frames that can be sent to an empty batch. It returns false if there are none.
func (c *conn) fillLocked(b *batch) bool {
	if c.state == closed {
		return false
	}
	if len(c.control) > 0 {
		b.frames, c.control = append(b.frames, c.control...), nil
		c.resume.Signal()
	}
	for len(b.frames) < batchBytes {
		k := c.nextInLineLocked()
		if k == nil {
			break
		}
		k.takeTurnLocked(b)
	}
	c.countSentLocked(b)
	return len(b.frames) > 0
}

// nextInLineLocked returns the call whose turn it is, or nil if no call can send.
func (c *conn) nextInLineLocked() *call {
	if c.window > 0 && c.starved.first != nil {
		return c.starved.first
	}
	return c.ready.first
}

// joinLineLocked puts the call at the end of the line ready, if it has something to send and is in no line yet.
func (k *call) joinLineLocked() {
	out := &k.out
	canSend := out.headerDue && !out.headerSent || out.bytes > 0 && out.window > 0 || out.bytes == 0 && k.returned
	if canSend && out.line == nil && !k.closed {
		k.enterLocked(&k.conn.ready)
	}
}

func (k *call) enterLocked(l *line) {
	if l.last == nil {
		l.first = k
	} else {
		l.last.out.next = k
	}
	k.out.line, k.out.previous, l.last = l, l.last, k
}

func (k *call) leaveLineLocked() {
	out := &k.out
	if out.line == nil {
		return
	}
	if out.previous == nil {
		out.line.first = out.next
	} else {
		out.previous.out.next = out.next
	}
	if out.next == nil {
		out.line.last = out.previous
	} else {
		out.next.out.previous = out.previous
	}
	out.line, out.previous, out.next = nil, nil, nil
}

// takeTurnLocked adds the next frames of the call to b: its headers, at most one DATA frame, and its status if nothing else is left.
func (k *call) takeTurnLocked(b *batch) {
	c, out := k.conn, &k.out
	k.leaveLineLocked()
	c.pings.answered = true
	if !out.headerSent && (out.headerDue || len(out.header) > 0) {
		b.frames = k.appendHeadersLocked(b.frames)
		out.headerSent = true
	}
	if n := min(int64(out.bytes), out.window, c.window, frameBytes); n > 0 {
		b.frames = appendFrameHeader(b.frames, http2.FrameData, 0, k.stream, int(n))
		out.moveTo(b, int(n))
		out.window -= n
		c.window -= n
		out.shrunk.send()
	}
	switch {
	case out.bytes == 0 && k.returned:
		b.frames = k.appendStatusLocked(b.frames)
		k.closeLocked()
	case out.bytes > 0 && out.window > 0 && c.window <= 0:
		k.enterLocked(&c.starved)
	default:
		k.joinLineLocked()
	}
}

// moveTo moves n bytes from the queue to b, and the empty buffers that follow them.
func (out *outgoing) moveTo(b *batch, n int) {
	out.bytes -= n
	copied := 0
	for _, buffer := range out.queue {
		rest := buffer.ReadOnlyData()[out.offset:]
		if len(rest) > n {
			b.frames, out.offset = append(b.frames, rest[:n]...), out.offset+n
			break
		}
		b.frames, out.offset = append(b.frames, rest...), 0
		n -= len(rest)
		copied++
	}
	b.copied = append(b.copied, out.queue[:copied]...)
	out.queue = slices.Delete(out.queue, 0, copied)
}
