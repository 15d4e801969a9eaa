package grpcconn

import (
	"context"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// oneRequest has memory for one large request.
type oneRequest struct {
	room          chan struct{}
	waiting, size atomic.Int64
}

func (o *oneRequest) Reserve(ctx context.Context, _ any, bytes int64) (func(), error) {
	o.waiting.Add(1)
	defer o.waiting.Add(-1)
	select {
	case o.room <- struct{}{}:
		o.size.Store(bytes)
		return func() { <-o.room }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (o *oneRequest) await(t *testing.T, waiting, used int) {
	t.Helper()
	for range 1000 {
		if int(o.waiting.Load()) == waiting && len(o.room) == used {
			return
		}
		time.Sleep(5 * time.Millisecond)
	}
	t.Errorf("%d requests wait and %d have memory, want %d and %d", o.waiting.Load(), len(o.room), waiting, used)
}

// A large request is sent only when there is memory for it. Small requests on the same connection do not wait. The memory
// is released when the call ends, even if it is canceled or the connection closes.
func TestLargeRequestsWait(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	requests := &oneRequest{room: make(chan struct{}, 1)}
	// Fix the size of the window, so that the client must wait for a WINDOW_UPDATE frame in each large request. By default, gRPC
	// would soon enlarge the window, and the client could send a request of this size at once.
	server := grpc.NewServer(grpc.StaticStreamWindowSize(largeBytes-1), grpc.StaticConnWindowSize(4<<20))
	healthpb.RegisterHealthServer(server, health.NewServer())
	go server.Serve(NewLimitedListener(l, requests))
	t.Cleanup(server.Stop)
	connection, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer connection.Close()
	client := healthpb.NewHealthClient(connection)
	const largeSize = 300 << 10
	large := func(ctx context.Context) codes.Code {
		_, err := client.Check(ctx, &healthpb.HealthCheckRequest{Service: strings.Repeat("s", largeSize)})
		return status.Code(err)
	}
	small := func() {
		t.Helper()
		if _, err := client.Check(t.Context(), &healthpb.HealthCheckRequest{}); err != nil {
			t.Error(err)
		}
	}
	// The health service returns NotFound for an unknown service, which shows that it has received the request.
	const received = codes.NotFound

	if got := large(t.Context()); got != received || requests.size.Load() < largeSize {
		t.Errorf("with free memory: got %v after reserving %d bytes", got, requests.size.Load())
	}
	requests.await(t, 0, 0)

	requests.room <- struct{}{}
	answers := make(chan codes.Code, 1)
	go func() { answers <- large(t.Context()) }()
	requests.await(t, 1, 1)
	small()
	if len(answers) > 0 {
		t.Error("a large request was received without memory")
	}
	<-requests.room
	if got := <-answers; got != received {
		t.Errorf("after memory was released: got %v", got)
	}
	requests.await(t, 0, 0)

	requests.room <- struct{}{}
	ctx, cancel := context.WithCancel(t.Context())
	go func() { answers <- large(ctx) }()
	requests.await(t, 1, 1)
	cancel()
	<-answers
	requests.await(t, 0, 1)
	go large(t.Context())
	requests.await(t, 1, 1)
	connection.Close()
	requests.await(t, 0, 1)
}

// frame returns the frame that write writes.
func frame(write func(*http2.Framer) error) string {
	var out strings.Builder
	if err := write(http2.NewFramer(&out, nil)); err != nil {
		panic(err)
	}
	return out.String()
}

func data(bytes int) string {
	return frame(func(f *http2.Framer) error { return f.WriteData(1, false, make([]byte, bytes)) })
}

// opening is the start of a connection, with the first frame of a call on stream 1.
var opening = http2.ClientPreface + frame(func(f *http2.Framer) error {
	return f.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte("put"), EndHeaders: true})
})

// plenty always has memory for a large request, and counts the requests that use it.
type plenty struct{ used atomic.Int64 }

func (p *plenty) Reserve(context.Context, any, int64) (func(), error) {
	p.used.Add(1)
	return func() { p.used.Add(-1) }, nil
}

// A client may cancel a call or disconnect before gRPC gives permission to send the rest of the request. No memory must stay
// reserved then.
func TestPermissionAfterTheEnd(t *testing.T) {
	update := frame(func(f *http2.Framer) error { return f.WriteWindowUpdate(1, largeBytes) })
	for _, test := range []struct {
		name string
		end  func(*conn)
		want int64
	}{
		{"open", func(*conn) {}, 1},
		{"reset by the client", func(c *conn) {
			c.received.add([]byte(frame(func(f *http2.Framer) error { return f.WriteRSTStream(1, http2.ErrCodeCancel) })), c.noteReceived)
		}, 0},
		{"connection closed", func(c *conn) { c.Close() }, 0},
	} {
		t.Run(test.name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				client, server := net.Pipe()
				go io.Copy(io.Discard, client)
				requests := &plenty{}
				c := newConn(server, requests)
				defer c.Close()
				c.received.add([]byte(opening), c.noteReceived)
				test.end(c)
				_, _ = c.Write([]byte(update)) // fails if the connection is closed
				synctest.Wait()
				if got := requests.used.Load(); got != test.want {
					t.Errorf("%d requests use memory, want %d", got, test.want)
				}
			})
		})
	}
}

// The server's writes may be split anywhere. Even then, the client must receive each frame whole, and the WINDOW_UPDATE
// frame for its large request exactly once.
func TestPermissionBetweenFrames(t *testing.T) {
	update := "\x00\x00\x04\x08\x00\x00\x00\x00\x01\x00\x10\x00\x00" // a WINDOW_UPDATE frame that allows one more MiB on stream 1
	frames := data(50) + update + data(60)
	for cut := 1; cut < len(frames); cut++ {
		client, server := net.Pipe()
		requests := &oneRequest{room: make(chan struct{}, 1)}
		c := newConn(server, requests)
		c.received.add([]byte(opening), c.noteReceived)
		got := make(chan string)
		go func() {
			buf := make([]byte, len(frames))
			n := 0
			for n < len(buf) {
				more, err := client.Read(buf[n:])
				if err != nil {
					break
				}
				n += more
			}
			got <- string(buf[:n])
		}()
		for _, part := range []string{frames[:cut], frames[cut:]} {
			if n, err := c.Write([]byte(part)); n != len(part) || err != nil {
				t.Fatalf("cut after %d bytes: %d, %v", cut, n, err)
			}
		}
		all := <-got
		if requests.size.Load() == 0 {
			t.Errorf("cut after %d bytes: the client may send a large request without memory", cut)
		}
		if strings.Count(all, update) != 1 || strings.Count(all, data(50)) != 1 || strings.Count(all, data(60)) != 1 {
			t.Errorf("cut after %d bytes: received %q", cut, all)
		}
		c.Close()
		client.Close()
	}
}
