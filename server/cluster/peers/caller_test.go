package peers

import (
	"context"
	"errors"
	"net"
	"net/url"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// fakeMember answers like a member that runs etcd.
type fakeMember struct {
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedKVServer

	mu     sync.Mutex // guards the fields below
	status *pb.StatusResponse
	// token is the only token that is accepted, or "" while authentication is off.
	token string
	// silent makes reads block until the caller gives up. etcd does the same during a
	// defragmentation.
	silent bool
	// giveUp ends the context of the caller. A silent member calls it, so that the test needs no timeout.
	giveUp func()
}

func (f *fakeMember) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	if got := strings.Join(metadata.ValueFromIncomingContext(ctx, "token"), " "); got != f.token {
		return nil, status.Error(codes.Unauthenticated, "etcdserver: invalid auth token")
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return proto.CloneOf(f.status), nil
}

func (f *fakeMember) Defragment(ctx context.Context, _ *pb.DefragmentRequest) (*pb.DefragmentResponse, error) {
	if _, err := f.Status(ctx, nil); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.status.DbSize = f.status.DbSizeInUse
	return &pb.DefragmentResponse{}, nil
}

func (f *fakeMember) Range(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	f.mu.Lock()
	silent, giveUp := f.silent, f.giveUp
	f.mu.Unlock()
	if silent {
		giveUp()
		<-ctx.Done()
	}
	return &pb.RangeResponse{}, ctx.Err()
}

// serve starts f as member 7, and returns that member.
func serve(t *testing.T, f *fakeMember) membership.Member {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer()
	for _, desc := range []grpc.ServiceDesc{pb.Maintenance_ServiceDesc, pb.KV_ServiceDesc} {
		desc.ServiceName = strings.TrimPrefix(desc.ServiceName, "upkeep.")
		s.RegisterService(&desc, f)
	}
	go s.Serve(l)
	t.Cleanup(s.Stop)
	return membership.Member{ID: 7, Name: "m7", ClientURLs: []string{"http://" + l.Addr().String()}}
}

// fragmented returns the status of member 7. It includes an alarm, which callers must ignore.
func fragmented() *pb.StatusResponse {
	return &pb.StatusResponse{
		Header: &pb.ResponseHeader{MemberId: 7, Revision: 12}, DbSize: 100, DbSizeInUse: 40, RaftAppliedIndex: 9,
		Errors: []string{"memberID:9 alarm:NOSPACE "},
	}
}

func caller() *EtcdCaller {
	return &EtcdCaller{
		Secure: func(context.Context, net.Conn, *url.URL) (net.Conn, error) { return nil, errors.New("no certificates") },
		Token:  func(context.Context, string) (string, error) { return "", nil },
	}
}

func TestFigures(t *testing.T) {
	f := &fakeMember{status: fragmented()}
	m := serve(t, f)
	free := int64(0)
	ask := func() string {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		f.mu.Lock()
		f.giveUp = cancel
		f.mu.Unlock()
		got := caller().Figures(ctx, m)
		if got.Unhealthy == "" && (got.File != 100 || got.Applied != 9 || got.Revision != 12 || got.DiskFree >= 0) {
			t.Errorf("figures: %v", got)
		}
		free = got.File - got.InUse
		return got.Unhealthy
	}
	expect := func(want string) {
		t.Helper()
		if got := ask(); got != want && (want == "" || !strings.Contains(got, want)) {
			t.Errorf("%q, want %q", got, want)
		}
	}
	set := func(change func()) {
		f.mu.Lock()
		defer f.mu.Unlock()
		change()
	}
	if expect(""); free != 60 {
		t.Errorf("%d bytes are free", free)
	}
	set(func() { f.status.IsLearner = true })
	if expect(""); free != 0 {
		t.Errorf("%d bytes can be freed on a learner, want 0", free)
	}
	set(func() { f.silent = true })
	expect("does not answer its clients")
	set(func() { f.silent, f.status.Errors = false, append(f.status.Errors, "etcdserver: no leader") })
	expect("no leader")
	set(func() { f.status.Errors = nil })
	m.ID = 8
	expect("the URL leads to member 7")
	m.ClientURLs = []string{"https" + strings.TrimPrefix(m.ClientURLs[0], "http")}
	expect("`upkeepctl defrag --cluster`")
	m.ClientURLs = nil
	expect("the member has published no client URL")
}

// A token that the member no longer knows is replaced by a new one.
func TestTokens(t *testing.T) {
	f := &fakeMember{token: "new", status: fragmented()}
	m, c := serve(t, f), caller()
	c.Token = func(_ context.Context, refused string) (string, error) {
		if refused == "old" {
			return "new", nil
		}
		return "old", nil
	}
	if before, after, err := c.Defragment(t.Context(), m); before != 100 || after != 40 || err != nil {
		t.Errorf("from %d to %d bytes, %v", before, after, err)
	}
	c.Token = func(context.Context, string) (string, error) { return "", errors.New("no token") }
	if got := c.Figures(t.Context(), m); !strings.Contains(got.Unhealthy, "no token") {
		t.Errorf("without a token: %v", got)
	}
}
