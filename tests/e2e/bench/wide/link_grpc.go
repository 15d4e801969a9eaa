package wide

import (
	"context"
	"math"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
)

// dial returns a connection that connects at its first call.
func (s *side) dial(endpoint string) (*grpc.ClientConn, error) {
	security := insecure.NewCredentials()
	if s.tls != nil {
		security = credentials.NewTLS(s.tls)
	}
	_, address, _ := strings.Cut(endpoint, "://")
	const pause = 20 * time.Millisecond // between attempts to reach a member that is starting
	return grpc.NewClient("passthrough:///"+address,
		grpc.WithTransportCredentials(security), grpc.WithNoProxy(),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32), grpc.ForceCodecV2(newCodec())),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{BaseDelay: pause, MaxDelay: pause}, MinConnectTimeout: time.Minute,
		}),
		grpc.WithUnaryInterceptor(func(ctx context.Context, method string, request, response any,
			conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
		) error {
			return invoke(ctx, etcdName(method), request, response, conn, opts...)
		}),
		grpc.WithStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn,
			method string, open grpc.Streamer, opts ...grpc.CallOption,
		) (grpc.ClientStream, error) {
			return open(ctx, desc, conn, etcdName(method), opts...)
		}))
}

// codec decodes without reflection and without a copy of each key and value, so that the client takes less of the time.
type codec struct{ encoding.CodecV2 }

func newCodec() codec { return codec{encoding.GetCodecV2(protocodec.Name)} }

func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	if message, ok := v.(interface{ UnmarshalVTUnsafe([]byte) error }); ok {
		return message.UnmarshalVTUnsafe(data.Materialize())
	}
	return c.CodecV2.Unmarshal(data, v)
}

// etcdName turns the name of a method in our generated code into the one that both programs serve.
func etcdName(method string) string { return "/" + strings.TrimPrefix(method, "/upkeep.") }

// as adds the token of a user, if there is one.
func (s *side) as(ctx context.Context, user string) context.Context {
	if token := s.tokens[user]; token != "" {
		return metadata.AppendToOutgoingContext(ctx, "token", token)
	}
	return ctx
}

// plainLink is the connection behind trial.plain.
type plainLink struct{ t *trial }

func (l plainLink) Invoke(ctx context.Context, method string, request, response any, _ ...grpc.CallOption) error {
	l.t.clock.settle()
	return l.t.conns[0].Invoke(l.t.as(ctx, root), method, request, response)
}

func (l plainLink) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, _ ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return l.t.conns[0].NewStream(l.t.as(ctx, root), desc, method)
}

// timedLink is the connection behind trial.timed for gRPC. The time includes the decoding of answers.
type timedLink struct {
	t   *trial
	own *grpc.ClientConn // nil: the side's connection to the first member
}

// begin starts the clock for a method, and returns the connection.
func (l timedLink) begin(method string) *grpc.ClientConn {
	l.t.used[method] = true
	l.t.clock.start()
	if l.own != nil {
		return l.own
	}
	return l.t.conns[0]
}

func (l timedLink) Invoke(ctx context.Context, method string, request, response any, _ ...grpc.CallOption) error {
	defer l.t.clock.lap()
	return l.begin(method).Invoke(l.t.as(ctx, l.t.user), method, request, response)
}

func (l timedLink) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, _ ...grpc.CallOption,
) (grpc.ClientStream, error) {
	stream, err := l.begin(method).NewStream(l.t.as(ctx, l.t.user), desc, method)
	return timedStream{stream, &l.t.clock}, err
}

type timedStream struct {
	grpc.ClientStream
	clock *stopwatch
}

func (s timedStream) SendMsg(request any) error {
	s.clock.start()
	return s.ClientStream.SendMsg(request)
}

func (s timedStream) RecvMsg(response any) error {
	defer s.clock.lap()
	return s.ClientStream.RecvMsg(response)
}

// reconnect makes the next request through t.timed open a new connection.
func (t *trial) reconnect() {
	if t.way == viaHTTP {
		t.web.CloseIdleConnections()
		return
	}
	conn := must(t.dial(t.Endpoints[0]))
	context.AfterFunc(t.ctx, func() { conn.Close() })
	t.timed = newAPI(timedLink{t, conn})
}
