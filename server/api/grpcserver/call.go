package grpcserver

import (
	"context"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"
)

// call is a gRPC call, which has an HTTP/2 stream of its own.
//
// The stream and the handler end independently. A client may reset the stream while the handler runs, and a handler may return long
// before the client has read the response. The memory of the call is counted until both have ended.
type call struct {
	conn        *conn
	stream      uint32
	method      *method
	description *description
	bytes       int64 // approximate memory

	ctx callContext // ends at the deadline, when the stream is reset, and when the handler has returned

	// Guarded by conn.mu.
	closed   bool // whether the stream has ended
	returned bool // whether the handler has returned
	in       incoming
	out      outgoing
}

// openLocked adds the call to its connection. isLast means that the client sends nothing after the headers.
func (k *call) openLocked(isLast bool) {
	c := k.conn
	k.in.window, k.in.ended = firstWindow, isLast
	k.out.window, k.out.queue = c.streamWindow, k.out.firstQueue[:0]
	c.calls[k.stream], c.lastCall = k, k.stream
	c.chargeLocked(k.bytes)
	if deadline, ok := k.ctx.Deadline(); ok {
		c.expireAtLocked(deadline)
	}
}

// closeLocked removes the stream from its connection.
func (k *call) closeLocked() {
	c := k.conn
	k.closed = true
	delete(c.calls, k.stream)
	k.setWindowLocked(0)
	k.leaveLineLocked()
	if k.out.expiry != nil {
		k.out.expiry.Stop()
	}
	if k.returned {
		c.chargeLocked(-k.bytes)
	} else {
		c.abandoned++
	}
}

// abortLocked ends the stream without a status. The caller must unlock the connection with unlockAndFree.
func (k *call) abortLocked() {
	k.closeLocked()
	k.ctx.cancel(context.Canceled)
	k.conn.dropped = append(k.conn.dropped, k.out.queue...)
	clear(k.out.queue)
	k.out.queue = nil
}

// run handles the call on a worker.
func (k *call) run() {
	c := k.conn
	var err error
	if x := k.description.http; x != nil {
		err = x.serve()
	} else if observer := c.server.cfg.Stats; observer != nil {
		err = k.handleObserved(observer)
	} else {
		err = k.handle(&k.ctx)
	}
	k.ctx.cancel(context.Canceled)

	c.mu.Lock()
	release := k.in.takeReleaseLocked()
	k.returned, k.out.err = true, err
	if k.closed {
		c.chargeLocked(-k.bytes)
		c.abandoned--
		c.resume.Signal()
	} else if deadline, ok := k.ctx.Deadline(); ok && int64(k.out.bytes) > min(k.out.window, c.window, batchBytes) {
		// Smaller responses are nearly always written at once, and are not worth a timer.
		k.out.expiry = time.AfterFunc(time.Until(deadline), k.expire)
	}
	k.joinLineLocked()
	mustWrite := c.beginWritingLocked()
	c.mu.Unlock()
	release()
	c.server.handlers.Done()
	if mustWrite {
		c.run()
	}
}

// expire ends a call whose client has not taken the response by the deadline.
func (k *call) expire() {
	c := k.conn
	c.mu.Lock()
	defer c.unlockAndFree()
	if !k.closed {
		c.resetLocked(k.stream, http2.ErrCodeCancel)
		c.flushLocked()
	}
}

// handle calls the handler of the method, and returns the status of the call.
func (k *call) handle(ctx context.Context) (err error) {
	if err := ctx.Err(); err != nil {
		return asStatus(err)
	}
	m, cfg, stream := k.method, &k.conn.server.cfg, serverStream{k, ctx}
	switch {
	case m.unary != nil:
		var response any
		if response, err = m.unary(m.service, ctx, stream.RecvMsg, cfg.Unary); err == nil {
			err = k.send(ctx, response)
		}
	case cfg.Stream != nil:
		info := m.StreamServerInfo
		err = cfg.Stream(m.service, stream, &info, m.stream)
	default:
		err = m.stream(m.service, stream)
	}
	return asStatus(err)
}

// handleObserved is like handle, and reports the call to observer.
func (k *call) handleObserved(observer stats.Handler) error {
	m, began := k.method, time.Now()
	md, _ := metadata.FromIncomingContext(&k.ctx)
	client, _ := peer.FromContext(&k.ctx)
	// The observer wraps the context, which hides callContext.AfterFunc. Derived contexts attach to this one instead.
	ctx, cancel := context.WithCancel(&k.ctx)
	defer cancel()
	ctx = observer.TagRPC(ctx, &stats.RPCTagInfo{FullMethodName: m.FullMethod})
	observer.HandleRPC(ctx, &stats.InHeader{FullMethod: m.FullMethod, Header: md, RemoteAddr: client.Addr, LocalAddr: client.LocalAddr})
	observer.HandleRPC(ctx, &stats.Begin{BeginTime: began, IsClientStream: m.IsClientStream, IsServerStream: m.IsServerStream})
	err := k.handle(ctx)
	observer.HandleRPC(ctx, &stats.End{BeginTime: began, EndTime: time.Now(), Error: err})
	return err
}

// asStatus returns an error with a gRPC status for err, or nil if err is nil.
func asStatus(err error) error {
	if _, ok := status.FromError(err); ok {
		return err
	}
	return status.FromContextError(err).Err()
}

// waitLocked unlocks the connection until there is a signal or a timeout, or the call has ended. timeout may be nil.
func (k *call) waitLocked(s *signal, timeout <-chan time.Time) error {
	if *s == nil {
		*s = make(signal, 1)
	}
	signaled := *s
	k.conn.mu.Unlock()
	defer k.conn.mu.Lock()
	select {
	case <-signaled:
		return nil
	case <-timeout:
		return errStalled
	case <-k.ctx.Done():
		return asStatus(k.ctx.Err())
	}
}

// signal wakes a goroutine in waitLocked. It is nil until one waits, which most calls never do.
type signal chan struct{}

func (s signal) send() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// serverStream implements grpc.ServerStream.
type serverStream struct {
	*call
	handlerCtx context.Context
}

func (s serverStream) Context() context.Context { return s.handlerCtx }

// transportStream implements grpc.ServerTransportStream, which functions such as grpc.Method and grpc.SetHeader find in the context.
type transportStream struct{ *call }

func (s transportStream) Method() string { return s.method.FullMethod }

func (s transportStream) SetTrailer(md metadata.MD) error {
	s.call.SetTrailer(md)
	return nil
}
