package gateway

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sort"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// member is a gRPC server with the few methods that the tests need.
type member struct {
	pb.UnimplementedKVServer
	pb.UnimplementedWatchServer
	pb.UnimplementedMaintenanceServer

	blobs   []string // blobs that Snapshot sends
	failure error    // returned after the blobs, and after the pairs of a stream

	// pairs is the number of keys that Range returns for a range with an end. They start with key0000000, and their values have valueBytes
	// bytes.
	pairs, valueBytes int
	delay             time.Duration // time that Range takes, and that RangeStream takes for each message
	compactions       int           // number of streams to refuse because their revision was compacted

	mu    sync.Mutex
	calls []string // full names of the called methods
	token []string // token of the last call
}

func (m *member) called(ctx context.Context) {
	m.mu.Lock()
	defer m.mu.Unlock()
	name, _ := grpc.Method(ctx)
	md, _ := metadata.FromIncomingContext(ctx)
	m.calls, m.token = append(m.calls, name), md.Get("authorization")
}

// Range returns the requested key, and its length as the count. For a range with an end, it returns the pairs of m.
func (m *member) Range(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	m.called(ctx)
	time.Sleep(m.delay)
	if len(r.Key) == 0 {
		return nil, status.Error(codes.InvalidArgument, "etcdserver: key is not provided")
	}
	if len(r.RangeEnd) > 0 {
		resp := m.page(r, m.pairs)
		resp.Header = &pb.ResponseHeader{ClusterId: 1<<64 - 1, Revision: 7}
		return resp, nil
	}
	return &pb.RangeResponse{Kvs: []*mvccpb.KeyValue{{Key: r.Key[:min(len(r.Key), 10)]}}, Count: int64(len(r.Key))}, nil
}

// page returns at most n pairs from the start of a range.
func (m *member) page(r *pb.RangeRequest, n int) *pb.RangeResponse {
	key := func(i int) string { return fmt.Sprintf("key%07d", i) }
	from := sort.Search(m.pairs, func(i int) bool { return key(i) >= string(r.Key) })
	resp := &pb.RangeResponse{Count: int64(m.pairs - from)}
	if r.Limit > 0 {
		n = min(n, int(r.Limit))
	}
	for i := from; i < min(m.pairs, from+n); i++ {
		value := bytes.Repeat([]byte{byte(i)}, m.valueBytes)
		resp.Kvs = append(resp.Kvs, &mvccpb.KeyValue{Key: []byte(key(i)), Value: value, ModRevision: int64(i), Lease: -1})
	}
	resp.More = r.Limit > 0 && resp.Count > r.Limit
	return resp
}

func (m *member) RangeStream(r *pb.RangeRequest, stream grpc.ServerStreamingServer[pb.RangeStreamResponse]) error {
	m.called(stream.Context())
	if m.compactions > 0 {
		m.compactions--
		return status.Error(codes.OutOfRange, "etcdserver: mvcc: required revision has been compacted")
	}
	if r.Revision != 7 {
		return status.Errorf(codes.InvalidArgument, "revision %d", r.Revision)
	}
	for left := r.Limit; ; {
		piece := m.page(r, 1000)
		if len(piece.Kvs) == 0 {
			return m.failure
		}
		r.Key = append(piece.Kvs[len(piece.Kvs)-1].Key, 0)
		time.Sleep(m.delay)
		if err := stream.Send(&pb.RangeStreamResponse{RangeResponse: &pb.RangeResponse{Kvs: piece.Kvs}}); err != nil {
			return err
		}
		if left > 0 {
			if r.Limit -= int64(len(piece.Kvs)); r.Limit == 0 {
				return m.failure
			}
		}
	}
}

// Watch sends one response to each request, with the requested key as the cancel reason. For the key "whole", the cancel reason is a text
// of half a MiB.
func (m *member) Watch(stream grpc.BidiStreamingServer[pb.WatchRequest, pb.WatchResponse]) error {
	m.called(stream.Context())
	for {
		r, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			<-stream.Context().Done()
			return stream.Context().Err()
		}
		if err != nil {
			return err
		}
		key := r.GetCreateRequest().GetKey()
		if string(key) == "whole" {
			key = []byte(strings.Repeat("x", 512<<10))
		}
		if err := stream.Send(&pb.WatchResponse{CancelReason: string(key[:min(len(key), 600<<10)])}); err != nil {
			return err
		}
	}
}

func (m *member) Hash(ctx context.Context, _ *pb.HashRequest) (*pb.HashResponse, error) {
	m.called(ctx)
	return &pb.HashResponse{Header: &pb.ResponseHeader{ClusterId: 1<<64 - 1}, Hash: 1<<32 - 1}, nil
}

func (m *member) Defragment(ctx context.Context, _ *pb.DefragmentRequest) (*pb.DefragmentResponse, error) {
	m.called(ctx)
	return &pb.DefragmentResponse{}, m.failure
}

func (m *member) Snapshot(_ *pb.SnapshotRequest, stream grpc.ServerStreamingServer[pb.SnapshotResponse]) error {
	m.called(stream.Context())
	remaining := 0
	for _, blob := range m.blobs {
		remaining += len(blob)
	}
	for i, blob := range m.blobs {
		remaining -= len(blob)
		r := &pb.SnapshotResponse{Blob: []byte(blob), RemainingBytes: uint64(max(0, remaining-32))}
		if i == len(m.blobs)-1 {
			r.RemainingBytes = 0
		}
		if err := stream.Send(r); err != nil {
			return err
		}
	}
	return m.failure
}

// world is a gateway for a member, with an in-memory listener.
type world struct {
	t        *testing.T
	gateway  *Gateway
	member   *member
	listener *virtual.PipeListener
	client   *http.Client
	dialed   int // number of connections made by the gateway
}

// newWorld starts the gateway and the member. They stop when the test ends. The test must run in a bubble.
func newWorld(t *testing.T, c Config) *world {
	w := &world{t: t, member: &member{}, listener: virtual.NewPipeListener()}
	calls := grpc.NewServer(grpc.MaxRecvMsgSize(c.MaxMessageBytes + 1<<20))
	for _, desc := range []*grpc.ServiceDesc{&pb.KV_ServiceDesc, &pb.Watch_ServiceDesc, &pb.Maintenance_ServiceDesc} {
		etcd := *desc
		etcd.ServiceName = strings.TrimPrefix(desc.ServiceName, "upkeep.")
		calls.RegisterService(&etcd, w.member)
	}
	loopback := bufconn.Listen(64 << 10)
	c.Dial = func(ctx context.Context) (net.Conn, error) {
		w.dialed++
		return loopback.DialContext(ctx)
	}
	w.gateway = New(c)
	server := &http.Server{Handler: w.gateway, Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	var running sync.WaitGroup
	running.Go(func() { _ = calls.Serve(loopback) })
	running.Go(func() { _ = server.Serve(w.listener) })
	transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return w.listener.Dial(), nil }}
	w.client = &http.Client{Transport: transport}
	t.Cleanup(func() {
		transport.CloseIdleConnections()
		server.Close()
		w.gateway.Close()
		calls.Stop()
		running.Wait()
		time.Sleep(time.Minute) // virtual time, in which the HTTP server closes connections that it keeps half-open for a moment
	})
	return w
}

// post sends a request, and returns the status code and the body of the response.
func (w *world) post(path, body string) (int, string) {
	w.t.Helper()
	response, err := w.client.Post("http://member"+path, "", strings.NewReader(body))
	if err != nil {
		w.t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		w.t.Fatal(err)
	}
	return response.StatusCode, strings.ReplaceAll(string(text), ", ", ",")
}
