package etcdpeer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
)

// side is one of two members that communicate with each other.
type side struct {
	self    Self
	server  *httptest.Server
	link    atomic.Pointer[Link] // to the other side
	arrived chan *raftpb.Message
	lost    chan struct{}
	behaves atomic.Pointer[behaviour]
}

// behaviour determines how a side responds to requests.
type behaviour struct {
	removed  bool   // the other side was removed
	program  string // version of this program, or "" for etcd
	answers  Answers
	database func(m *raftpb.Message, database io.Reader) error
}

func newSide(t *testing.T, id uint64, version string) *side {
	s := &side{arrived: make(chan *raftpb.Message, 16), lost: make(chan struct{}, 16)}
	dial := func(ctx context.Context, peer string) (net.Conn, error) {
		u, err := url.Parse(peer)
		if err != nil {
			return nil, err
		}
		return new(net.Dialer).DialContext(ctx, "tcp", u.Host)
	}
	s.self = Self{ID: id, ClusterID: 7, Version: version, URLs: func() []string { return nil }, Dial: dial}
	s.behaves.Store(&behaviour{})
	paths := http.NewServeMux()
	paths.HandleFunc("/version", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"etcdserver":%q,"upkeep":%q}`, version, s.behaves.Load().program)
	})
	paths.Handle("/", NewHandler(&s.self, Service{
		Admit: func(uint64) error {
			if s.behaves.Load().removed {
				return errors.New("removed")
			}
			return nil
		},
		Link:        func(uint64, []string) *Link { return s.link.Load() },
		Snapshot:    func(_ context.Context, m *raftpb.Message, r io.Reader) error { return s.behaves.Load().database(m, r) },
		Answers:     func() Answers { return s.behaves.Load().answers },
		Downgrading: func() bool { return false },
	}))
	s.server = httptest.NewServer(paths)
	t.Cleanup(s.server.Close)
	return s
}

func (s *side) connect(to *side) {
	s.link.Store(NewLink(&s.self, to.self.ID, []string{to.server.URL}, Events{
		Deliver:     func(_ context.Context, m *raftpb.Message) error { s.arrived <- m; return nil },
		Unreachable: func() { s.lost <- struct{}{} },
		Active:      func(bool) {},
		Sent:        func(int) {}, Received: func(int) {},
	}, zap.NewNop()))
}

func pair(t *testing.T) (a, b *side) {
	a, b = newSide(t, 1, "3.7.3"), newSide(t, 2, "3.7.3")
	a.connect(b)
	b.connect(a)
	return a, b
}

func (s *side) expect(t *testing.T, index uint64) {
	t.Helper()
	select {
	case m := <-s.arrived:
		if m.GetIndex() != index {
			t.Fatalf("message %d arrived, want %d", m.GetIndex(), index)
		}
	case <-time.After(time.Minute):
		t.Fatalf("message %d did not arrive", index)
	}
}

// If a member of etcd is replaced by one that runs this program, the link must end, although the new member accepts its streams. Otherwise, the
// log would have to stay plain.
func TestMemberNoLongerRunsEtcd(t *testing.T) {
	a, b := pair(t)
	ended := make(chan error, 1)
	go func() { ended <- a.link.Load().Run(t.Context()) }()
	for deadline := time.Now().Add(time.Minute); !b.link.Load().Open(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the streams were not opened")
		}
	}
	b.behaves.Store(&behaviour{program: "0.2.0"})
	b.server.CloseClientConnections()
	select {
	case err := <-ended:
		if err == nil {
			t.Error("the link ended without a reason")
		}
	case <-time.After(time.Minute):
		t.Error("the link to the new member was opened again")
	}
}

// Messages are posted until the other side has opened a stream, and then sent on the stream.
func TestMessagesArrive(t *testing.T) {
	a, b := pair(t)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 2)
	go func() { ended <- a.link.Load().Run(ctx) }()
	a.link.Load().Send(appendOf(3, 3, 1, 0))
	b.expect(t, 1)
	go func() { ended <- b.link.Load().Run(ctx) }()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		a.link.Load().mu.Lock()
		streams := len(a.link.Load().mu.outlets)
		a.link.Load().mu.Unlock()
		if streams == 2 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("the other side has not opened its streams")
		}
	}
	if a.link.Load().Version() != "3.7.3" {
		t.Errorf("version %q", a.link.Load().Version())
	}
	a.link.Load().Send(appendOf(3, 3, 2, 0, 3))
	b.expect(t, 2)
	a.link.Load().Send(&raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(1)), To: new(uint64(2)), Index: new(uint64(3))})
	b.expect(t, 3)
	a.link.Load().Close()
	a.connect(b) // replaces the link, as after a change of URLs
	for deadline := time.Now().Add(time.Minute); !a.link.Load().Open(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the other side has not opened its streams to the new link")
		}
	}
	cancel()
	for range 2 {
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("Run returned %v", err)
		}
	}
}

// Entries that would make etcd exit are not sent.
func TestOwnEntriesAreHeldBack(t *testing.T) {
	a, b := pair(t)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); _ = a.link.Load().Run(ctx) }()
	defer func() { cancel(); <-done }()
	m := appendOf(3, 3, 1, 0, 2)
	own, err := (&pb.InternalRaftRequest{Header: &pb.RequestHeader{ID: 1}, RetentionSample: &pb.RetentionSampleRequest{TimeUnixNano: 1}}).MarshalVT()
	if err != nil {
		t.Fatal(err)
	}
	m.Entries[0].Data = own
	a.link.Load().Send(m)
	select {
	case <-a.lost:
	case <-time.After(time.Minute):
		t.Fatal("the loss of the entry was not reported")
	}
	// The entry of a MsgReadIndex contains the ID of a request instead of a command. So the message is sent, whatever the entry contains.
	m.Type, m.Index = raftpb.MsgReadIndex.Enum(), new(uint64(4))
	a.link.Load().Send(m)
	b.expect(t, 4)
}

func TestRefusals(t *testing.T) {
	a, b := pair(t)
	b.behaves.Store(&behaviour{removed: true})
	if err := a.link.Load().Run(t.Context()); !errors.Is(err, ErrRemoved) {
		t.Errorf("a removed member: %v", err)
	}
	b.behaves.Store(&behaviour{})
	a.self.ClusterID = 8
	if err := a.link.Load().Run(t.Context()); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "cluster ID mismatch") {
		t.Errorf("another cluster: %v", err)
	}
	a.self.ClusterID = 7
	a.connect(newSide(t, 3, "2.3.0"))
	if err := a.link.Load().Run(t.Context()); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "incompatible version") {
		t.Errorf("an old version: %v", err)
	}
}

// A member stops if it was removed. So the answer of a proxy, or of a member for which the request was not meant, must not count as a removal.
func TestOnlyMembersReportRemovals(t *testing.T) {
	for _, test := range []struct {
		status  int
		cluster string
		removed bool
	}{{http.StatusGone, "7", true}, {http.StatusGone, "", false}, {http.StatusForbidden, "7", false}, {http.StatusForbidden, "", false}} {
		r := &http.Response{StatusCode: test.status, Header: http.Header{}, Body: http.NoBody}
		r.Header.Set(headerCluster, test.cluster)
		if err := refusal(r); err == nil || errors.Is(err, ErrRemoved) != test.removed {
			t.Errorf("status %d from cluster %q: %v; want a removal: %v", test.status, test.cluster, err, test.removed)
		}
	}
}

// If the sender fails before the end of a database, the receiver gets an error instead of an incomplete database.
func TestDatabase(t *testing.T) {
	a, b := pair(t)
	content := bytes.Repeat([]byte("0123456789"), 100_000)
	result := make(chan error, 1)
	b.behaves.Store(&behaviour{database: func(m *raftpb.Message, r io.Reader) error {
		got, err := io.ReadAll(r)
		if err == nil && !bytes.Equal(got, content) {
			err = errors.New("the database differs from the sent one")
		}
		result <- err
		return err
	}})
	m := &raftpb.Message{Type: raftpb.MsgSnap.Enum(), From: new(uint64(1)), To: new(uint64(2)), Snapshot: &raftpb.Snapshot{}}
	send := func(err error) error {
		return a.link.Load().SendSnapshot(t.Context(), m, func(w io.Writer) error {
			_, failed := w.Write(content)
			return errors.Join(failed, err)
		})
	}
	if err := send(nil); err != nil {
		t.Fatal(err)
	}
	if err := <-result; err != nil {
		t.Fatal(err)
	}
	if err := send(errors.New("the disk broke")); err == nil {
		t.Error("an incomplete database was reported as sent")
	}
	if err := <-result; err == nil {
		t.Error("an incomplete database was accepted")
	}
}

// answers returns fixed responses, together with err. Every lease exists, except for missingLease.
type answers struct{ err error }

const missingLease = 404

func (a answers) Members(context.Context, *peerpb.MembersRequest) (*peerpb.MembersResponse, error) {
	return &peerpb.MembersResponse{Members: []*pb.Member{{ID: 1 << 63, PeerURLs: []string{"http://a:1"}, IsLearner: true}}}, a.err
}

func (a answers) LeaseKeepAlive(_ context.Context, r *pb.LeaseKeepAliveRequest) (*pb.LeaseKeepAliveResponse, error) {
	if r.ID == missingLease {
		return &pb.LeaseKeepAliveResponse{ID: r.ID}, a.err
	}
	return &pb.LeaseKeepAliveResponse{ID: r.ID, TTL: 5}, a.err
}

func (a answers) LeaseTimeToLive(_ context.Context, r *pb.LeaseTimeToLiveRequest) (*pb.LeaseTimeToLiveResponse, error) {
	if r.ID == missingLease {
		return &pb.LeaseTimeToLiveResponse{ID: r.ID, TTL: -1}, a.err
	}
	return &pb.LeaseTimeToLiveResponse{ID: r.ID, TTL: 4, Keys: [][]byte{[]byte("k")}}, a.err
}

func (a answers) MemberPromote(_ context.Context, r *pb.MemberPromoteRequest) (*pb.MemberPromoteResponse, error) {
	return &pb.MemberPromoteResponse{Members: []*pb.Member{{ID: r.ID}}}, a.err
}

func (a answers) HashKV(_ context.Context, r *pb.HashKVRequest) (*pb.HashKVResponse, error) {
	return &pb.HashKVResponse{Header: &pb.ResponseHeader{Revision: 9}, Hash: 3, CompactRevision: -1, HashRevision: r.Revision}, a.err
}

func TestCalls(t *testing.T) {
	a, b := pair(t)
	b.behaves.Store(&behaviour{answers: answers{}})
	mux, tokens := http.NewServeMux(), make(chan string, 100)
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		tokens <- r.Header.Get("Authorization")
		b.server.Config.Handler.ServeHTTP(w, r)
	})
	mux.HandleFunc("/version", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"etcdserver":"3.6.1","etcdcluster":"3.6.0"}`)
	})
	versioned := httptest.NewServer(mux)
	defer versioned.Close()
	ctx, peer := t.Context(), peerpb.NewPeerClient(Conn{Self: &a.self, URLs: []string{versioned.URL}})
	if r, err := peer.Members(ctx, &peerpb.MembersRequest{}); err != nil || r.ClusterId != 7 || r.ClusterVersion != "3.6.0" ||
		len(r.Members) != 1 || r.Members[0].ID != 1<<63 || !r.Members[0].IsLearner {
		t.Errorf("members: %v, %v", r, err)
	}
	if r, err := peer.LeaseKeepAlive(ctx, &pb.LeaseKeepAliveRequest{ID: 3}); err != nil || r.ID != 3 || r.TTL != 5 {
		t.Errorf("renewal: %v, %v", r, err)
	}
	if r, err := peer.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: 3, Keys: true}); err != nil || r.ID != 3 || len(r.Keys) != 1 {
		t.Errorf("time to live: %v, %v", r, err)
	}
	if r, err := peer.LeaseKeepAlive(ctx, &pb.LeaseKeepAliveRequest{ID: missingLease}); err != nil || r.ID != missingLease || r.TTL != 0 {
		t.Errorf("renewal of a missing lease: %v, %v", r, err)
	}
	if r, err := peer.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: missingLease}); err != nil || r.ID != missingLease || r.TTL != -1 {
		t.Errorf("time to live of a missing lease: %v, %v", r, err)
	}
	asUser := metadata.NewIncomingContext(ctx, metadata.Pairs("token", "of a user"))
	for len(tokens) > 0 {
		<-tokens
	}
	r, err := peer.MemberPromote(asUser, &pb.MemberPromoteRequest{ID: 3})
	if token := <-tokens; err != nil || r.Members[0].ID != 3 || token != "of a user" {
		t.Errorf("promotion: %v, %v, with token %q", r, err, token)
	}
	if r, err := peer.HashKV(ctx, &pb.HashKVRequest{Revision: 8}); err != nil || r.HashRevision != 8 || r.Header.Revision != 9 || r.CompactRevision != -1 {
		t.Errorf("hash: %v, %v", r, err)
	}
	if _, err := peer.Readmit(ctx, &peerpb.ReadmitRequest{}); status.Code(err) != codes.Unimplemented {
		t.Errorf("a call that etcd does not have: %v", err)
	}
	for text, code := range map[string]codes.Code{
		"mvcc: required revision has been compacted": codes.OutOfRange, "mvcc: required revision is a future revision": codes.Unavailable,
	} {
		b.behaves.Store(&behaviour{answers: answers{status.Error(codes.OutOfRange, "etcdserver: "+text)}})
		if _, err := peer.HashKV(ctx, &pb.HashKVRequest{Revision: 8}); status.Code(err) != code {
			t.Errorf("%s: %v", text, err)
		}
	}
	for _, code := range []codes.Code{codes.NotFound, codes.Aborted} {
		b.behaves.Store(&behaviour{answers: answers{status.Error(code, "etcdserver: why")}})
		if _, err := peer.LeaseKeepAlive(ctx, &pb.LeaseKeepAliveRequest{ID: 3}); status.Code(err) != code {
			t.Errorf("code %v was received as %v", code, err)
		}
	}
	b.behaves.Store(&behaviour{answers: answers{status.Error(codes.FailedPrecondition, "etcdserver: can only promote a learner member")}})
	if _, err := peer.MemberPromote(ctx, &pb.MemberPromoteRequest{ID: 3}); status.Code(err) != codes.FailedPrecondition ||
		status.Convert(err).Message() != "etcdserver: can only promote a learner member" {
		t.Errorf("a refused promotion: %v", err)
	}
}

// A member of etcd that has forwarded a promotion recognizes a refusal by its exact text. After any other text, it retries until it times
// out.
func TestRefusedPromotionIsRecognizedByEtcd(t *testing.T) {
	_, b := pair(t)
	for refused, want := range map[string]string{
		"etcdserver: can only promote a learner member which is in sync with leader": "etcdserver: can only promote a learner member which is in sync with leader",
		"etcdserver: can only promote a learner member":                              "membership: can only promote a learner member",
	} {
		b.behaves.Store(&behaviour{answers: answers{status.Error(codes.FailedPrecondition, refused)}})
		r, err := http.Post(b.server.URL+"/members/promote/3", "", nil)
		if err != nil {
			t.Fatal(err)
		}
		if text := bodyText(r); r.StatusCode != http.StatusPreconditionFailed || text != want {
			t.Errorf("%q was sent as %s: %q", refused, r.Status, text)
		}
	}
}

// Errors of a member of etcd are converted to the errors that clients expect.
func TestRefusedPromotion(t *testing.T) {
	a, _ := pair(t)
	for answer, want := range map[string]error{
		"404 membership: ID not found":                        status.Error(codes.NotFound, "etcdserver: member not found"),
		"412 membership: can only promote a learner member":   status.Error(codes.FailedPrecondition, "etcdserver: can only promote a learner member"),
		"412 etcdserver: can only promote a learner member …": status.Error(codes.FailedPrecondition, "etcdserver: can only promote a learner member …"),
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			code, text, _ := strings.Cut(answer, " ")
			n, _ := strconv.Atoi(code)
			http.Error(w, text, n)
		}))
		_, err := peerpb.NewPeerClient(Conn{Self: &a.self, URLs: []string{server.URL}}).MemberPromote(t.Context(), &pb.MemberPromoteRequest{ID: 3})
		if err == nil || err.Error() != want.Error() {
			t.Errorf("%s was received as %v", answer, err)
		}
		server.Close()
	}
}
