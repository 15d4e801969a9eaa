package grpcserver

import (
	"cmp"
	"context"
	"encoding/binary"
	"net"
	"strings"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// Even on a connection in memory, a call passes through five goroutines, which takes longer than most handlers. A
// client in the same process can give it directly to a worker instead. Such calls belong to a conn without a socket. So
// they are decoded, intercepted, observed and counted by the same code as all others.
// BenchmarkCalls/GetJSON in package rpc shows the gain.

var errStopped = status.Error(codes.Unavailable, "the server has stopped during the call")

// newDirectConn returns the conn of direct calls. Their callers take the responses, so it never starts a writer.
func newDirectConn(s *Server) *conn {
	c := &conn{server: s, calls: map[uint32]*call{}, state: open, writing: true}
	c.lifetime, c.end = context.WithCancel(context.Background())
	return c
}

// Direct returns a faster equivalent of ordinary, which must be a connection to l without credentials or interceptors.
// It passes unary calls directly to the server, and ignores all call options except grpc.Header and grpc.Trailer.
// Closing ordinary does not cancel these calls, but Stop does.
//
// It leaves to ordinary the streams, and each call that HTTP/2 or a limit might refuse, delay or change.
func (s *Server) Direct(l net.Listener, ordinary grpc.ClientConnInterface) grpc.ClientConnInterface {
	base := peer.NewContext(context.Background(), &peer.Peer{Addr: l.Addr(), LocalAddr: l.Addr()})
	return &directClient{ordinary, s, l, base}
}

type directClient struct {
	grpc.ClientConnInterface
	server   *Server
	listener net.Listener
	base     context.Context // has the address of the client
}

// directCall is a call whose caller waits for the handler.
type directCall struct {
	call
	done chan struct{} // closed when the handler has returned
}

func (k *directCall) run() {
	k.call.run()
	close(k.done)
}

func (d *directClient) Invoke(ctx context.Context, path string, request, reply any, options ...grpc.CallOption) error {
	k := d.newCall(ctx, path, request.(proto.Message))
	if k == nil || !d.open(k) {
		return d.ClientConnInterface.Invoke(ctx, path, request, reply, options...)
	}
	// The handler needs its own goroutine, because it may outlast ctx, and the caller must not recover from its panics.
	d.server.workers.start(k)
	c := k.conn
	select {
	case <-k.done:
	case <-ctx.Done():
	case <-c.lifetime.Done():
	}
	c.mu.Lock()
	returned, response := k.returned, k.out.queue
	k.out.queue = nil
	k.abortLocked()
	c.unlockAndFree()
	defer response.Free()
	if !returned {
		return cmp.Or(asStatus(ctx.Err()), errStopped)
	}
	if err := k.outcome(options); err != nil {
		return err
	}
	encoded := response[1:].MaterializeToBuffer(mem.DefaultBufferPool()) // the first buffer is the prefix
	defer encoded.Free()
	if err := proto.Unmarshal(encoded.ReadOnlyData(), reply.(proto.Message)); err != nil {
		return status.Errorf(codes.Internal, "grpc: failed to unmarshal the received message: %v", err)
	}
	return nil
}

// newCall returns a call that has received its whole request, or nil if the call needs the ordinary connection.
func (d *directClient) newCall(ctx context.Context, path string, request proto.Message) *directCall {
	m, size := d.server.methods[path], proto.Size(request)
	if _, expires := ctx.Deadline(); expires || ctx.Err() != nil || m == nil || m.unary == nil || size > freeCallBytes {
		return nil
	}
	md, _ := metadata.FromOutgoingContext(ctx)
	bytes := callBytes + size
	for name, values := range md {
		if isOfTransport(name) {
			return nil
		}
		for _, value := range values {
			bytes += int(hpack.HeaderField{Name: name, Value: value}.Size())
		}
	}
	data := make([]byte, prefixBytes, prefixBytes+size+spareWindow)
	binary.BigEndian.PutUint32(data[1:], uint32(size))
	data, err := proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(data, request)
	if err != nil {
		return nil
	}
	k := &directCall{done: make(chan struct{})}
	k.conn, k.method, k.bytes, k.in.data = d.server.direct, m, int64(bytes), data
	k.describe(&description{ctx: metadata.NewIncomingContext(d.base, md), metadata: md})
	return k
}

// isOfTransport reports whether HTTP/2 or gRPC give a name in the metadata a meaning of their own.
func isOfTransport(name string) bool {
	switch name {
	case "connection", "content-type", "te", "user-agent":
		return true
	}
	return strings.HasPrefix(name, "grpc-") || strings.HasPrefix(name, ":")
}

// open adds a call to its conn. It returns false if the server does not serve the listener, or if the direct calls
// would need more memory than any connection may use. A limit for streams applies to the ordinary connection, and a
// direct call would evade it.
func (d *directClient) open(k *directCall) bool {
	s, c := d.server, k.conn
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isStopping() || c.lifetime.Err() != nil || !s.servesLocked(d.listener) || s.cfg.limitsStreams() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.callBytes+k.bytes > freeCallBytes {
		return false
	}
	k.stream = c.lastCall + 1
	for c.calls[k.stream] != nil { // the numbers wrap around
		k.stream++
	}
	k.openLocked(true)
	s.handlers.Add(1)
	return true
}

func (s *Server) servesLocked(l net.Listener) bool {
	for served := range s.mu.listeners {
		if served.Listener == l {
			return true
		}
	}
	return false
}

// outcome returns the status of a call whose handler has returned, and passes its metadata to the options. Both are
// what a client of grpc-go makes of the frames in encode.go.
func (k *directCall) outcome(options []grpc.CallOption) (err error) {
	header, trailer := metadata.MD{"content-type": {grpcContent}}, k.out.trailer
	if k.out.headerDue || len(k.out.header) > 0 {
		header = metadata.Join(header, k.out.header)
	} else {
		header, trailer = nil, metadata.Join(header, trailer)
	}
	if k.out.err != nil {
		whole := status.Convert(k.out.err).Proto()
		whole.Message = strings.ToValidUTF8(whole.Message, "\uFFFD")
		if details, err := proto.Marshal(whole); err == nil && len(whole.Details) > 0 {
			trailer = metadata.Join(trailer, metadata.Pairs(detailsField, string(details)))
		}
		err = status.ErrorProto(whole)
	}
	for _, option := range options {
		switch o := option.(type) {
		case grpc.HeaderCallOption:
			*o.HeaderAddr = header
		case grpc.TrailerCallOption:
			*o.TrailerAddr = trailer
		}
	}
	return err
}
