package grpcserver

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/test/bufconn"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// rawCodec sends byte slices and lists of buffers as they are. It counts the bytes of the buffers that have not been freed yet.
type rawCodec struct{ unfreed *atomic.Int64 }

func (rawCodec) Name() string { return "proto" }

func (c rawCodec) Marshal(v any) (mem.BufferSlice, error) {
	if list, ok := v.(mem.BufferSlice); ok {
		return list, nil
	}
	data := v.([]byte)
	if c.unfreed == nil {
		return mem.BufferSlice{mem.SliceBuffer(data)}, nil
	}
	c.unfreed.Add(int64(len(data)) + 1)
	half := len(data) / 2
	return mem.BufferSlice{mem.SliceBuffer(data[:half]), mem.SliceBuffer(data[half:]), counted{nil, int64(len(data)) + 1, c.unfreed}}, nil
}

func (rawCodec) Unmarshal(data mem.BufferSlice, v any) error {
	*v.(*[]byte) = data.Materialize()
	return nil
}

// counted is an empty buffer at the end of a message.
type counted struct {
	mem.SliceBuffer
	bytes   int64
	unfreed *atomic.Int64
}

func (c counted) Free() { c.unfreed.Add(-c.bytes) }

// memory has room for one large request.
type memory struct {
	room chan struct{}
	size atomic.Int64 // of the last reservation
}

func (m *memory) Reserve(ctx context.Context, _ any, bytes int64) (func(), error) {
	select {
	case m.room <- struct{}{}:
		m.size.Store(bytes)
		return func() { <-m.room }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

const maxTestMessage = 1 << 20

// harness is a server with the service "t". Its methods are:
//
//	Echo     returns the request
//	Wait     returns the request when release is closed, and fails if the call ends before
//	Deaf     is like Wait, but ignores the end of the call
//	Chat     returns each message of a stream
//	Flood    sends the request again and again
//	Custom   calls the function custom
type harness struct {
	t        *testing.T
	server   *Server
	listener *bufconn.Listener
	memory   *memory
	release  chan struct{}
	custom   func(grpc.ServerStream) error

	running, started, unfreed atomic.Int64
}

// withServer runs a test in virtual time. At the end, the server must have released everything.
func withServer(t *testing.T, cfg Config, test func(*testing.T, *harness)) {
	t.Helper()
	virtual.Test(t, func(t *testing.T) {
		h := &harness{t: t, listener: bufconn.Listen(4 << 10), memory: &memory{room: make(chan struct{}, 1)}, release: make(chan struct{})}
		cfg.Codec, cfg.MaxMessageBytes = rawCodec{&h.unfreed}, maxTestMessage
		h.server = New(cfg)
		h.server.RegisterService(h.service(), nil)
		served := make(chan error, 1)
		go func() { served <- h.server.Serve(h.listener, h.memory) }()
		synctest.Wait()
		t.Cleanup(func() {
			h.server.Stop()
			synctest.Wait()
			if err := <-served; err != nil {
				t.Errorf("Serve: %v", err)
			}
			if early := h.server.early.Load(); early != 0 {
				t.Errorf("left over: %d early bytes", early)
			}
			if h.running.Load() != 0 || h.unfreed.Load() != 0 || len(h.memory.room) != 0 || h.server.callBytes.Load() != 0 {
				t.Errorf("left over: %d handlers, %d bytes of responses, %d large requests, %d bytes of calls",
					h.running.Load(), h.unfreed.Load(), len(h.memory.room), h.server.callBytes.Load())
			}
		})
		test(t, h)
	})
}

func (h *harness) service() *grpc.ServiceDesc {
	begin := func() (end func()) {
		h.started.Add(1)
		h.running.Add(1)
		return func() { h.running.Add(-1) }
	}
	unary := func(name string, wait func(context.Context) error) grpc.MethodDesc {
		return grpc.MethodDesc{MethodName: name, Handler: func(_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
			defer begin()()
			var request []byte
			if err := decode(&request); err != nil {
				return nil, err
			}
			return request, wait(ctx)
		}}
	}
	stream := func(name string, handle func(grpc.ServerStream) error) grpc.StreamDesc {
		return grpc.StreamDesc{StreamName: name, ClientStreams: true, ServerStreams: true, Handler: func(_ any, s grpc.ServerStream) error {
			defer begin()()
			return handle(s)
		}}
	}
	return &grpc.ServiceDesc{ServiceName: "t", Methods: []grpc.MethodDesc{
		unary("Echo", func(context.Context) error { return nil }),
		unary("Deaf", func(context.Context) error { <-h.release; return nil }),
		unary("Wait", func(ctx context.Context) error {
			select {
			case <-h.release:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}),
	}, Streams: []grpc.StreamDesc{
		stream("Chat", chat), stream("Flood", flood), stream("Custom", func(s grpc.ServerStream) error { return h.custom(s) }),
	}}
}

func chat(s grpc.ServerStream) error {
	for {
		var message []byte
		err := s.RecvMsg(&message)
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = s.SendMsg(message)
		}
		if err != nil {
			return err
		}
	}
}

func flood(s grpc.ServerStream) error {
	var message []byte
	err := s.RecvMsg(&message)
	for err == nil {
		err = s.SendMsg(message)
	}
	return err
}

// client is a client of grpc-go.
type client struct{ *grpc.ClientConn }

func (h *harness) client(options ...grpc.DialOption) client {
	conn, err := grpc.NewClient("passthrough:///server", append(options, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return h.listener.DialContext(ctx) }),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(rawCodec{})))...)
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { conn.Close() })
	return client{conn}
}

// call calls a unary method, and returns an error unless the response equals the request.
func (c client) call(ctx context.Context, method string, request []byte, options ...grpc.CallOption) error {
	var response []byte
	err := c.Invoke(ctx, "/t/"+method, request, &response, options...)
	if err == nil && !bytes.Equal(request, response) {
		return fmt.Errorf("the response to %d bytes is different, and has %d", len(request), len(response))
	}
	return err
}

func (c client) open(ctx context.Context, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	return c.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/t/"+method, options...)
}

// wire is a client that sends single frames. Errors of its writes are ignored: the tests look at what the server sends.
type wire struct {
	*http2.Framer
	conn    net.Conn
	encoder *hpack.Encoder
	block   bytes.Buffer

	mu       sync.Mutex
	received []string
}

// deafWire connects, and reads nothing until listen is called.
func (h *harness) deafWire(settings ...http2.Setting) *wire {
	conn, err := h.listener.Dial()
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { conn.Close() })
	w := &wire{Framer: http2.NewFramer(conn, conn), conn: conn}
	w.AllowIllegalWrites, w.encoder = true, hpack.NewEncoder(&w.block)
	io.WriteString(conn, http2.ClientPreface)
	w.WriteSettings(settings...)
	return w
}

// wire connects, and skips the frames of the handshake.
func (h *harness) wire(settings ...http2.Setting) *wire {
	w := h.deafWire(settings...)
	w.listen()
	w.take()
	return w
}

func (w *wire) listen() {
	framer := http2.NewFramer(nil, w.conn)
	framer.ReadMetaHeaders = hpack.NewDecoder(tableBytes, nil)
	go func() {
		for text := ""; text != "closed"; {
			text = describeFrame(framer.ReadFrame())
			w.mu.Lock()
			w.received = append(w.received, text)
			w.mu.Unlock()
		}
	}()
}

func describeFrame(frame http2.Frame, err error) string {
	if err != nil {
		return "closed"
	}
	stream := frame.Header().StreamID
	switch f := frame.(type) {
	case *http2.MetaHeadersFrame:
		for _, field := range f.Fields {
			if code := f.PseudoValue("status"); field.Name == "grpc-status" && code != "" && code != "200" {
				return fmt.Sprintf("HTTP %d %s", stream, code)
			} else if field.Name == "grpc-status" {
				return fmt.Sprintf("status %d %s", stream, field.Value)
			}
		}
		return fmt.Sprintf("headers %d", stream)
	case *http2.DataFrame:
		return fmt.Sprintf("data %d %d", stream, len(f.Data()))
	case *http2.WindowUpdateFrame:
		return fmt.Sprintf("window %d %d", stream, f.Increment)
	case *http2.RSTStreamFrame:
		return fmt.Sprintf("reset %d %v", stream, f.ErrCode)
	case *http2.GoAwayFrame:
		return fmt.Sprintf("goaway %d %v", f.LastStreamID, f.ErrCode)
	case *http2.PingFrame:
		if f.IsAck() {
			return "ack"
		}
		return "ping"
	}
	return strings.ToLower(frame.Header().Type.String())
}

// take returns the frames that have arrived since the last call.
func (w *wire) take() string {
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	frames := strings.Join(w.received, ", ")
	w.received = nil
	return frames
}

func (w *wire) expect(t *testing.T, want string) {
	t.Helper()
	if got := w.take(); got != want {
		t.Fatalf("the client received\n%.500s\nwant\n%s", got, want)
	}
}

// fieldsOf returns the names and values of the headers for a call.
func fieldsOf(method string, more ...string) []string {
	return append([]string{":method", "POST", ":scheme", "http", ":path", "/t/" + method, "content-type", "application/grpc"}, more...)
}

func (w *wire) encode(fields []string) []byte {
	w.block.Reset()
	for i := 0; i < len(fields); i += 2 {
		w.encoder.WriteField(hpack.HeaderField{Name: fields[i], Value: fields[i+1]})
	}
	return w.block.Bytes()
}

func (w *wire) headers(stream uint32, fields []string) {
	w.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: w.encode(fields), EndHeaders: true})
}

// call sends a whole call whose request has the given size.
func (w *wire) call(stream uint32, method string, size int) {
	w.headers(stream, fieldsOf(method))
	data := append(prefixOf(size), make([]byte, size)...)
	for ; len(data) > frameBytes; data = data[frameBytes:] {
		w.WriteData(stream, false, data[:frameBytes])
	}
	w.WriteData(stream, true, data)
}

func prefixOf(size int) []byte { return binary.BigEndian.AppendUint32([]byte{0}, uint32(size)) }

func initialWindow(bytes uint32) http2.Setting {
	return http2.Setting{ID: http2.SettingInitialWindowSize, Val: bytes}
}
