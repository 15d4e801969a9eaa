package gateway

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/upkeep-kv/upkeep/internal/shape"
	"github.com/upkeep-kv/upkeep/server/api/grpcserver"
)

// body is the body of a request, which contains one JSON message or a stream of them. It limits the size and the shape of each
// message. It also keeps the first error of reading or decoding, because the generated handlers do not return it.
type body struct {
	io.ReadCloser
	max     int64         // maximum size of a message
	length  int64         // the announced size of the body; -1 if there is none
	left    int64         // number of bytes that may still be read for the current message; used only by the decoding goroutine
	whole   bool          // whether the body was read to its end; used only by the decoding goroutine
	settled func()        // called when a body with a single message was read; nil for streams
	timeout time.Duration // maximum time to receive the rest of a large message
	id      string        // identifies the request in Gateway.Request
	shape   shape.JSON    // used only by the decoding goroutine

	// reserve blocks until there is memory for a large message, and release frees this memory. Read calls reserve, and sets release
	// and large.
	reserve func() (large *grpcserver.LargeRequest, release func(), err error)
	release func()                   // nil if no memory is reserved
	large   *grpcserver.LargeRequest // the last large message; may be nil
	// count reports the traffic of the request to the grpcserver.Intake. It is nil with HTTP/1, where requests do not share a connection.
	count func(received, written int)

	// finished is set when the body was read to its end without a large message, so that no deadline is pending. The
	// connection can then serve another request, even after a stream.
	finished atomic.Bool

	control  *http.ResponseController
	lifetime context.Context         // the context of the request
	cancel   context.CancelCauseFunc // cancels lifetime, and with it the call

	// The mutex reading is held during each read. It also guards the field ended, which is set at the end of the
	// request. After that, reads return io.EOF.
	reading sync.Mutex
	ended   bool

	mu struct {
		sync.Mutex
		err error // the first error of reading or decoding
		// holding is canceled when the gateway no longer needs the responses that it has received so far, and at the end of the request.
		// drop cancels it. Both are nil until holdResponses is called.
		holding context.Context
		drop    context.CancelFunc
		// progress is the time at which the writing of the latest part of the response began; zero before the first part.
		progress time.Time
		due      time.Time // when the current large message must have arrived; otherwise zero
	}
}

// holdResponses returns a context that is canceled at the next call of dropResponses, or at the end of the request.
func (b *body) holdResponses() context.Context {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.holding == nil {
		b.mu.holding, b.mu.drop = context.WithCancel(b.lifetime)
	}
	return b.mu.holding
}

// dropResponses releases the memory that the gRPC server has reserved for the responses to the previous calls. A handler must call it
// before another call that may wait for memory. Otherwise, requests could wait for each other forever.
func (b *body) dropResponses() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.holding != nil {
		b.mu.drop()
		b.mu.holding, b.mu.drop = nil, nil
	}
}

// responseWriter writes a response in parts, and records the time of each part for Gateway.Progress.
type responseWriter struct {
	http.ResponseWriter
	body   *body
	closes bool // the headers are still unsent, and close the connection because the body may have an unread rest
}

// partBytes is the maximum size of a part. It is small, so that even a slow client receives a part from time to time. A client that
// receives none counts as stalled.
const partBytes = 256 << 10

// countedBytes replaces partBytes if the traffic is counted. Even on a slow link, a part of this size does not look like silence.
const countedBytes = 32 << 10

// Unwrap allows http.ResponseController to use the other methods of the writer.
func (w *responseWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *responseWriter) Write(text []byte) (written int, err error) {
	if w.closes && w.body.finished.Load() {
		w.Header().Del("Connection")
	}
	w.closes = false
	for {
		w.body.mu.Lock()
		w.body.mu.progress = time.Now()
		w.body.mu.Unlock()
		part := min(len(text)-written, partBytes)
		if w.body.count != nil {
			part = min(part, countedBytes)
			w.body.count(0, part)
		}
		n, err := w.ResponseWriter.Write(text[written : written+part])
		written += n
		if err != nil || written == len(text) {
			return written, err
		}
	}
}

// errTooManyOps is the error for a message with too many elements. In practice this is a transaction, so the text is that of the gRPC server.
var errTooManyOps = status.Error(codes.InvalidArgument, "etcdserver: too many operations in txn request")

// Read reads the first largeBodyBytes of a message at once, and the rest when there is memory for it.
func (b *body) Read(p []byte) (int, error) {
	b.reading.Lock()
	defer b.reading.Unlock()
	if b.ended || b.whole {
		return 0, io.EOF
	}
	// Read one more byte than allowed. A message that has exactly the maximum size ends here instead.
	most := b.left + 1
	if b.release == nil {
		if received := b.max - b.left; received < largeBodyBytes {
			most = min(most, largeBodyBytes-received)
		} else if err := b.reserveRest(); err != nil {
			return 0, err
		}
	}
	n, err := b.ReadCloser.Read(p[:min(int64(len(p)), most)])
	if b.count != nil {
		b.count(n, 0)
	}
	if b.left -= int64(n); b.left < 0 {
		err := status.Errorf(codes.ResourceExhausted, "http: received message larger than max (%d bytes)", b.max)
		b.fail(err)
		return 0, err
	}
	if err := b.shape.Check(p[:n]); err != nil {
		if errors.Is(err, shape.ErrElements) {
			b.fail(errTooManyOps)
		}
		return 0, err
	}
	if n > 0 && b.release != nil {
		b.large.Heard()
	}
	if b.whole = errors.Is(err, io.EOF); b.whole {
		b.large.End()
		b.finished.Store(b.large == nil)
	}
	return n, err
}

// reserveRest reserves memory for a large message, until the next message of the stream or the end of the request. The client must
// send the rest of the message within the timeout, so that it does not keep the memory forever.
func (b *body) reserveRest() (err error) {
	if b.large, b.release, err = b.reserve(); err != nil {
		if _, ok := status.FromError(err); !ok {
			err = status.FromContextError(err).Err()
		}
		b.fail(err)
		return err
	}
	b.setReadDeadline(time.Now().Add(b.timeout))
	return nil
}

// releaseLast frees the memory for the last message of a stream.
func (b *body) releaseLast() {
	b.reading.Lock()
	defer b.reading.Unlock()
	if !b.ended { // otherwise, it is released with the request
		b.release()
		b.release = nil
	}
}

// setReadDeadline sets the time by which the client must have sent the current message. It never undoes the interruption by end.
func (b *body) setReadDeadline(deadline time.Time) {
	b.mu.Lock()
	b.mu.due = deadline
	b.mu.Unlock()
	_ = b.control.SetReadDeadline(deadline)
	if b.lifetime.Err() != nil {
		_ = b.control.SetReadDeadline(time.Unix(1, 0))
	}
}

// expire ends the time for the current message. It does not block.
func (b *body) expire() {
	b.setReadDeadline(time.Unix(1, 0))
	if messages, isWebsocket := b.ReadCloser.(*io.PipeReader); isWebsocket {
		messages.Close() // websockets do not support deadlines
	}
}

// end interrupts the current read, waits until it has returned, and prevents further reads. The generated handler reads
// on its own goroutine, but the HTTP server does not allow reads after the end of a request.
func (b *body) end() {
	b.cancel(nil) // interrupts the wait for memory, and must come before the deadline: see setReadDeadline
	if !b.finished.Load() && b.control.SetReadDeadline(time.Unix(1, 0)) != nil {
		b.ReadCloser.Close() // websockets do not support deadlines
	}
	b.reading.Lock()
	defer b.reading.Unlock()
	b.ended = true
}

func (b *body) fail(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.err == nil {
		b.mu.err = err
	}
}

// failure returns the first error of the body, or nil.
func (b *body) failure() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	// When a read times out, the HTTP server cancels the request. The call may end because of this before the read has returned its error.
	if b.mu.err == nil && !b.mu.due.IsZero() && !time.Now().Before(b.mu.due) {
		return undecodable(os.ErrDeadlineExceeded)
	}
	return b.mu.err
}

func undecodable(err error) error {
	return status.Errorf(codes.InvalidArgument, "Failed to decode request: %v", err)
}

// decode decodes one message from b with the decoder inner, which must read from b.
func (b *body) decode(inner runtime.Decoder, v any) error {
	b.left = b.max
	err := inner.Decode(v)
	b.large.End()
	if err == nil { // the message has arrived, so its deadline must not replace the error of the call
		b.mu.Lock()
		b.mu.due = time.Time{}
		b.mu.Unlock()
	}
	if b.settled == nil && b.release != nil {
		defer b.setReadDeadline(time.Time{}) // the pause before the next message may be arbitrarily long
	}
	if b.settled != nil {
		// Lift the time limit only if the whole body was read. Otherwise, the HTTP server reads the rest of the body before it sends the
		// response, and without the limit, this could take forever.
		if b.whole {
			b.settled()
		}
		return err
	}
	if err != nil && !errors.Is(err, io.EOF) {
		// The generated handler stops reading, but does not end the call. Without b.cancel, the
		// call would wait for another message.
		b.fail(cmp.Or(b.failure(), undecodable(err)))
		b.cancel(err)
	}
	return err
}

// openStreams reports whether requests to path are streams of messages, with arbitrary pauses between the messages.
func openStreams(path string) bool { return path == "/v3/watch" || path == "/v3/lease/keepalive" }

type bodyKey struct{}

const (
	// largeBodyBytes is the size from which a body has to reserve memory.
	largeBodyBytes = 64 << 10
	// bodyCopies is the number of copies of a body in memory: the JSON text, the message, and its encoding for the gRPC server.
	bodyCopies = 3
)

// reserve blocks until there is memory for a large message in b, the body of r.
func (g *Gateway) reserve(ctx context.Context, r *http.Request, b *body) (large *grpcserver.LargeRequest, release func(), err error) {
	if g.memory == nil {
		return nil, func() {}, nil
	}
	size := r.ContentLength
	if size < 0 { // a chunked body, whose length is not known in advance
		size = int64(g.MaxMessageBytes)
	}
	large = g.memory.Begin(ctx, windowOf(r), b.expire)
	release, err = large.Reserve(bodyCopies * size)
	return large, release, err
}

// windowOf returns a value that is equal for requests that share the window of an HTTP/2 connection.
func windowOf(r *http.Request) any {
	if r.ProtoMajor == 1 {
		return r
	}
	// All clients of a Unix socket have the same remote address, but each connection has its own pointer to the local one.
	return [2]any{r.RemoteAddr, r.Context().Value(http.LocalAddrContextKey)}
}

// limited replaces the body of each request with a value of type body, which limits its size and the time to receive it.
func (g *Gateway) limited(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancelCause(r.Context())
		defer cancel(nil)
		most := maxInflation * int64(g.MaxMessageBytes)
		// Errors from setting read deadlines or full duplex are ignored, because websockets neither support nor need them.
		control := http.NewResponseController(w)
		b := &body{ReadCloser: r.Body, max: most, left: most, timeout: g.BodyTimeout, control: control, lifetime: ctx, cancel: cancel}
		b.length = r.ContentLength
		b.shape.Limits = shape.ForRequests(g.MaxTxnOps)
		b.reserve = func() (*grpcserver.LargeRequest, func(), error) { return g.reserve(ctx, r, b) }
		if r.ProtoMajor > 1 {
			window := windowOf(r)
			b.count = func(received, written int) { g.memory.Count(window, received, written) }
		}
		defer func() {
			b.large.End()
			if b.release != nil {
				b.release()
			}
		}()
		defer g.begin(b)()
		response := &responseWriter{ResponseWriter: w, body: b}
		switch {
		case r.Method != http.MethodPost:
		case openStreams(r.URL.Path):
			// Without full duplex, the server would read the whole body before sending the first response.
			_ = control.EnableFullDuplex()
			if r.ProtoMajor == 1 {
				w.Header().Set("Connection", "close")
				response.closes = true
			}
			defer b.end()
		default:
			_ = control.SetReadDeadline(time.Now().Add(g.BodyTimeout))
			b.settled = func() { _ = control.SetReadDeadline(time.Time{}) }
		}
		r = r.WithContext(context.WithValue(ctx, bodyKey{}, b))
		r.Body = b
		next.ServeHTTP(response, r)
	})
}

// marshaler encodes and decodes JSON in the same way as etcd. Names are those in the .proto files, zero
// values are omitted, and unknown names are ignored.
type marshaler struct{ runtime.JSONPb }

func newMarshaler() *marshaler {
	return &marshaler{runtime.JSONPb{
		MarshalOptions:   protojson.MarshalOptions{UseProtoNames: true},
		UnmarshalOptions: protojson.UnmarshalOptions{DiscardUnknown: true},
	}}
}

func (m *marshaler) NewDecoder(r io.Reader) runtime.Decoder {
	inner := m.JSONPb.NewDecoder(r).(runtime.DecoderWrapper)
	b, ok := r.(*body)
	if !ok {
		return inner
	}
	if b.settled != nil && b.length > largeBodyBytes && b.length <= b.max {
		return runtime.DecoderFunc(func(v any) error { return b.decode(m.largeDecoder(b), v) })
	}
	return runtime.DecoderFunc(func(v any) error {
		if b.release != nil {
			// The last message of the stream was large, and the decoder still has a buffer of its size. Continue with a new decoder.
			rest, _ := io.ReadAll(io.LimitReader(inner.Buffered(), largeBodyBytes)) // reads from memory, which cannot fail
			if len(rest) < largeBodyBytes {
				inner = m.JSONPb.NewDecoder(io.MultiReader(bytes.NewReader(rest), b)).(runtime.DecoderWrapper)
				b.releaseLast()
			}
		}
		return b.decode(inner, v)
	})
}

// causeOf returns the cause of err: the error of reading or decoding the request's body if there was one, and otherwise
// err itself.
func causeOf(ctx context.Context, err error) error {
	if b, ok := ctx.Value(bodyKey{}).(*body); ok {
		if failure := b.failure(); failure != nil {
			return failure
		}
	}
	return err
}

func handleError(
	ctx context.Context, mux *runtime.ServeMux, m runtime.Marshaler, w http.ResponseWriter, r *http.Request, err error,
) {
	// The only trailer would be gRPC's content type. Some clients ask for trailers, and then fail to read them.
	r.Header.Del("TE")
	runtime.DefaultHTTPErrorHandler(ctx, mux, m, w, r, causeOf(r.Context(), err))
}

func handleStreamError(ctx context.Context, err error) *status.Status {
	return runtime.DefaultStreamErrorHandler(ctx, causeOf(ctx, err))
}

// writeError sends err as the response. It works without the mux, which may not exist yet.
func writeError(w http.ResponseWriter, r *http.Request, err error) {
	handleError(r.Context(), runtime.NewServeMux(), newMarshaler(), w, r, err)
}
