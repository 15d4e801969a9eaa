package grpcserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"google.golang.org/grpc/credentials"
)

// countingConn counts the unary calls on an ordinary connection.
type countingConn struct {
	*grpc.ClientConn
	calls chan struct{}
}

func (c countingConn) Invoke(ctx context.Context, path string, in, out any, options ...grpc.CallOption) error {
	c.calls <- struct{}{}
	return c.ClientConn.Invoke(ctx, path, in, out, options...)
}

func (h *harness) direct() (direct grpc.ClientConnInterface, ordinary countingConn) {
	conn, err := grpc.NewClient("passthrough:///server", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return h.listener.DialContext(ctx)
		}))
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { conn.Close() })
	ordinary = countingConn{conn, make(chan struct{}, 1000)}
	return h.server.Direct(h.listener, ordinary), ordinary
}

func invoke(ctx context.Context, conn grpc.ClientConnInterface, path string) error {
	return conn.Invoke(ctx, path, wrapperspb.String("a"), &wrapperspb.StringValue{})
}

// A handler and its client must see the same in a direct call as in an ordinary one.
func TestDirectIsLikeOrdinary(t *testing.T) {
	detailed, _ := status.New(codes.Unavailable, "later").WithDetails(wrapperspb.String("detail"))
	fail := func(err error) func(context.Context) error { return func(context.Context) error { return err } }
	annotate := func(err error) func(context.Context) error {
		return func(ctx context.Context) error {
			md := metadata.Pairs("a", "b", "c-bin", "\xff")
			return errors.Join(grpc.SetHeader(ctx, md), grpc.SetTrailer(ctx, md), err)
		}
	}
	for name, c := range map[string]struct {
		path, header string
		bytes        int
		handle       func(context.Context) error
		ordinary     bool
	}{
		"empty":              {},
		"small":              {bytes: 10},
		"large":              {bytes: 500_000},
		"too large":          {bytes: maxTestMessage + 1, ordinary: true},
		"unknown":            {path: "/t/Unknown", ordinary: true},
		"forbidden header":   {header: "connection", ordinary: true},
		"reserved header":    {header: "grpc-status", ordinary: true},
		"status":             {handle: fail(status.Error(codes.NotFound, " 100% \xff\n"))},
		"details":            {handle: fail(detailed.Err())},
		"plain error":        {handle: fail(errors.New("broken"))},
		"metadata":           {handle: annotate(nil)},
		"metadata and error": {handle: annotate(context.Canceled)},
	} {
		t.Run(name, func(t *testing.T) {
			withServer(t, Config{}, func(t *testing.T, h *harness) {
				var seen string
				h.server.methods["/t/Spy"] = &method{
					StreamServerInfo: grpc.StreamServerInfo{FullMethod: "/t/Spy"},
					unary: func(_ any, ctx context.Context, get func(any) error, _ grpc.UnaryServerInterceptor) (
						any, error,
					) {
						name, _ := grpc.Method(ctx)
						client, _ := peer.FromContext(ctx)
						_, forwards := metadata.FromOutgoingContext(ctx)
						seen = fmt.Sprintln(name, client.Addr.Network(), client.AuthInfo, forwards,
							Metadata(ctx, "token"), metadata.ValueFromIncomingContext(ctx, "token"),
							Metadata(ctx, c.header))
						var request []byte
						err := get(&request)
						if err == nil && c.handle != nil {
							err = c.handle(ctx)
						}
						return request, err
					},
				}
				ctx := metadata.AppendToOutgoingContext(t.Context(), "Token", "1", "token", "2")
				ctx = peer.NewContext(ctx, &peer.Peer{AuthInfo: credentials.TLSInfo{}}) // must not reach the handler
				if c.header != "" {
					ctx = metadata.AppendToOutgoingContext(ctx, c.header, "1")
				}
				describe := func(conn grpc.ClientConnInterface) string {
					var header, trailer metadata.MD
					request, reply := wrapperspb.String(strings.Repeat("x", c.bytes)), &wrapperspb.StringValue{}
					seen = ""
					path := cmp.Or(c.path, "/t/Spy")
					err := conn.Invoke(ctx, path, request, reply, grpc.Header(&header), grpc.Trailer(&trailer))
					details := status.Convert(err).Details()
					return fmt.Sprintln(seen, reply.Value == request.Value, err, details, header, trailer)
				}
				direct, ordinary := h.direct()
				got := describe(direct)
				if used := len(ordinary.calls) > 0; used != c.ordinary {
					t.Errorf("the ordinary connection was used: %v, want %v", used, c.ordinary)
				}
				if want := describe(ordinary); got != want {
					t.Errorf("got  %q\nwant %q", got, want)
				}
			})
		})
	}
}

// The caller must not have to wait for a handler that ignores the end of its call. Other handlers must end.
func TestDirectCallEnds(t *testing.T) {
	for _, want := range []codes.Code{codes.Canceled, codes.DeadlineExceeded, codes.Unavailable} {
		withServer(t, Config{}, func(t *testing.T, h *harness) {
			defer close(h.release)
			direct, _ := h.direct()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			switch want {
			case codes.Canceled:
				time.AfterFunc(time.Second, cancel)
			case codes.DeadlineExceeded:
				ctx, cancel = context.WithTimeout(ctx, time.Second)
				defer cancel()
			default:
				time.AfterFunc(time.Second, h.server.Stop)
			}
			ended := make(chan error)
			for _, path := range []string{"/t/Wait", "/t/Deaf"} {
				go func() { ended <- invoke(ctx, direct, path) }()
			}
			for range 2 {
				if err := <-ended; status.Code(err) != want {
					t.Errorf("got %v, want %v", err, want)
				}
			}
			synctest.Wait()
			if n := h.running.Load(); n != 1 {
				t.Errorf("%v: %d handlers run, want only the deaf one", want, n)
			}
		})
	}
}

func TestGracefulStopAwaitsDirectCalls(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		direct, _ := h.direct()
		ended, stopped := make(chan error, 1), make(chan struct{})
		go func() { ended <- invoke(t.Context(), direct, "/t/Wait") }()
		synctest.Wait()
		go func() { h.server.GracefulStop(); close(stopped) }()
		time.Sleep(time.Hour)
		if routine.Closed(stopped) {
			t.Error("the server has stopped during a call")
		}
		if err := invoke(t.Context(), direct, "/t/Echo"); status.Code(err) != codes.Unavailable {
			t.Errorf("a new call: %v", err)
		}
		close(h.release)
		if err := <-ended; err != nil {
			t.Errorf("the open call: %v", err)
		}
		<-stopped
	})
}

// lateContext delays a caller that begins to wait.
type lateContext struct{ context.Context }

func (c lateContext) Done() <-chan struct{} {
	time.Sleep(time.Minute)
	return c.Context.Done()
}

// A call for which GracefulStop has waited must get its response, even if Stop comes before the caller has taken it.
func TestStopKeepsDirectResponse(t *testing.T) {
	for range 20 { // the caller finds two channels ready, and picks one at random
		withServer(t, Config{}, func(t *testing.T, h *harness) {
			direct, _ := h.direct()
			time.AfterFunc(time.Second, func() { h.server.GracefulStop(); h.server.Stop() })
			if err := invoke(lateContext{t.Context()}, direct, "/t/Echo"); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestDirectCallsEvadeNoLimit(t *testing.T) {
	const calls = 300
	for _, c := range []struct {
		cfg  Config
		most int64
	}{
		{Config{MaxStreams: 3}, 3},
		{Config{MaxCallBytes: func() int64 { return 0 }, Crowded: errors.New("full")}, 2 * freeCallBytes / callBytes},
	} {
		withServer(t, c.cfg, func(t *testing.T, h *harness) {
			direct, ordinary := h.direct()
			var running sync.WaitGroup
			for range calls {
				running.Go(func() { _ = invoke(t.Context(), direct, "/t/Wait") })
			}
			synctest.Wait()
			if n := h.running.Load(); n == 0 || n > c.most {
				t.Errorf("%d handlers run, want at most %d", n, c.most)
			}
			close(h.release)
			running.Wait()

			before := len(ordinary.calls)
			_ = invoke(t.Context(), h.server.Direct(bufconn.Listen(1), ordinary), "/t/Echo")
			if len(ordinary.calls) == before {
				t.Error("a call was direct although its listener is not served")
			}
		})
	}
}
