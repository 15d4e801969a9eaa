package grpcserver

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log"
	"math"
	"net/http"
	"net/url"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/mem"
)

// exchange is an HTTP request that is no gRPC call, and the writer of its response; see Config.HTTP. It runs as a call,
// with the same flow control and limits, but its DATA frames have plain bytes instead of messages.
type exchange struct {
	call    *call
	request http.Request
	header  http.Header

	status int         // 0 until the headers are complete
	fields http.Header // the headers at that moment

	awaitsContinue              bool  // the client sends the body only after the status 100; guarded by conn.mu
	received                    int64 // bytes of the body that the handler has read
	readDeadline, writeDeadline *time.Timer
}

var errAborted = errors.New("the handler has not completed its response")

// newExchange returns the call for the headers that were read last, which are well-formed.
func (c *conn) newExchange(stream uint32, fields []hpack.HeaderField, isLast bool) (*call, error) {
	x := &exchange{header: http.Header{}, request: http.Request{
		Proto: "HTTP/2.0", ProtoMajor: 2, RequestURI: c.headers.path, Header: http.Header{},
		RemoteAddr: c.socket.RemoteAddr().String(), TLS: c.httpTLS,
	}}
	r := &x.request
	for _, f := range fields {
		switch {
		case f.Name == ":method":
			r.Method = f.Value
		case f.Name == ":authority", f.Name == "host" && r.Host == "":
			r.Host = f.Value
		case f.Name == timeoutField:
			r.Header.Set(f.Name, c.headers.timeout)
		case f.Name == "expect" && strings.EqualFold(f.Value, "100-continue"):
			x.awaitsContinue = !isLast
		case !f.IsPseudo():
			r.Header.Add(f.Name, f.Value)
		}
	}
	if length, err := strconv.ParseUint(r.Header.Get("Content-Length"), 10, 63); err == nil {
		r.ContentLength = int64(length)
	} else if !isLast {
		r.ContentLength = -1
	}
	var err error
	if r.URL, err = url.ParseRequestURI(r.RequestURI); err != nil {
		return nil, http2.StreamError{StreamID: stream, Code: http2.ErrCodeProtocol}
	}
	r.Body = io.NopCloser(x)
	x.call = &call{conn: c, stream: stream, description: &description{http: x}}
	x.call.bytes = int64(callBytes + c.headers.bytes)
	x.call.ctx.Context = context.WithValue(context.Background(), http.LocalAddrContextKey, c.socket.LocalAddr())
	return x.call, nil
}

// serve runs the handler. As with net/http, a panic ends only this request.
func (x *exchange) serve() (err error) {
	k := x.call
	x.readDeadline, x.writeDeadline = time.NewTimer(math.MaxInt64), time.AfterFunc(math.MaxInt64, k.expire)
	defer func() {
		x.readDeadline.Stop()
		x.writeDeadline.Stop()
		if cause := recover(); cause != nil {
			if err = errAborted; cause != http.ErrAbortHandler {
				log.Printf("http: panic serving %s: %v\n%s", x.request.RemoteAddr, cause, debug.Stack())
			}
		}
	}()
	k.conn.server.cfg.HTTP.ServeHTTP(x, x.request.WithContext(&k.ctx))
	x.Flush()
	return nil
}

// Read reads the body of the request.
func (x *exchange) Read(p []byte) (int, error) {
	k, length := x.call, x.request.ContentLength
	k.conn.mu.Lock()
	defer k.conn.mu.Unlock()
	x.continueLocked()
	switch err := k.awaitLocked(1, x.readDeadline.C); {
	case err == errStalled:
		x.readDeadline.Reset(0) // later reads fail, too
		return 0, os.ErrDeadlineExceeded
	case err == io.EOF && x.received < length:
		return 0, io.ErrUnexpectedEOF
	case err != nil:
		return 0, err
	}
	n := copy(p, k.in.data)
	k.in.data = k.in.data[n:]
	if x.received += int64(n); length >= 0 && x.received > length {
		return 0, errors.New("the body is longer than its Content-Length")
	}
	return n, nil
}

// continueLocked asks a client that waits for the status 100 for its body, unless the response has begun.
func (x *exchange) continueLocked() {
	k, c := x.call, x.call.conn
	if x.awaitsContinue && !k.out.headerDue && !k.closed {
		c.encodeLocked(":status", strconv.Itoa(http.StatusContinue))
		c.control = c.appendBlockLocked(c.control, k.stream, 0)
		c.flushLocked()
	}
	x.awaitsContinue = false
}

func (x *exchange) Header() http.Header { return x.header }

func (x *exchange) WriteHeader(status int) {
	if x.status == 0 {
		x.status, x.fields = status, x.header.Clone()
		_ = x.call.SendHeader(nil) // fails only if it is repeated
	}
}

// Flush sends the headers. Write keeps nothing back.
func (x *exchange) Flush() { x.WriteHeader(http.StatusOK) }

func (x *exchange) Write(p []byte) (written int, err error) {
	if x.status == 0 && x.header["Content-Type"] == nil {
		x.header.Set("Content-Type", http.DetectContentType(p))
	}
	if x.Flush(); x.request.Method == http.MethodHead {
		return len(p), nil
	}
	k := x.call
	k.conn.mu.Lock()
	defer k.conn.mu.Unlock()
	for written < len(p) {
		if err := k.awaitRoomLocked(); err != nil {
			return written, err
		}
		part := p[written:min(written+batchBytes, len(p))]
		k.out.queue = append(k.out.queue, mem.SliceBuffer(bytes.Clone(part)))
		k.out.bytes += len(part)
		written += len(part)
		k.joinLineLocked()
		k.conn.flushLocked()
	}
	return written, nil
}

// These methods are for http.ResponseController.

func (x *exchange) EnableFullDuplex() error            { return nil }
func (x *exchange) SetReadDeadline(t time.Time) error  { return setDeadline(x.readDeadline, t) }
func (x *exchange) SetWriteDeadline(t time.Time) error { return setDeadline(x.writeDeadline, t) }

func setDeadline(timer *time.Timer, t time.Time) error {
	if timer.Stop(); !t.IsZero() {
		timer.Reset(time.Until(t))
	}
	return nil
}

func (x *exchange) appendHeadersLocked(to []byte) []byte {
	c := x.call.conn
	c.encodeLocked(":status", strconv.Itoa(x.status))
	for name, values := range x.fields {
		for _, value := range values {
			// HTTP/2 forbids the first two fields, and trailers are not sent.
			if name != "Connection" && name != "Transfer-Encoding" && name != "Trailer" {
				c.encodeLocked(strings.ToLower(name), value)
			}
		}
	}
	return c.appendBlockLocked(to, x.call.stream, 0)
}

func (x *exchange) appendEndLocked(to []byte) []byte {
	k := x.call
	if k.out.err != nil {
		return appendReset(to, k.stream, http2.ErrCodeInternal)
	}
	to = appendFrame(to, http2.FrameData, http2.FlagDataEndStream, k.stream, nil)
	if !k.in.ended {
		to = appendReset(to, k.stream, http2.ErrCodeNo)
	}
	return to
}

// crowded returns the error for a call that finds no memory. A client of HTTP would take gRPC's form for a success.
func (k *call) crowded() error {
	if k.description.http != nil {
		return httpError{k.conn.server.cfg.Crowded, http.StatusTooManyRequests}
	}
	return k.conn.server.cfg.Crowded
}
