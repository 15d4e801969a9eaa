package compat

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// side is one of the two clusters, together with the state of its clients.
type side struct {
	name    string
	members []*proc.Member
	conns   []*grpc.ClientConn
	ids     map[uint64]uint64 // IDs in this cluster, by the small numbers that stand for them
	streams map[int]*watching
	waits   map[int]*waiting
	orphans []*waiting // calls that were given up and are not compared
	web     *http.Client

	mu struct { // waiting calls run concurrently with other steps
		sync.Mutex
		tokens map[string]string // by user; a token may be invalid by now
	}
}

func startSide(t testing.TB, name string, from origin, members []proc.Command, flags ...string) *side {
	t.Helper()
	flags = append([]string{"--unsafe-no-fsync", "--bcrypt-cost=4"}, flags...)
	s := &side{
		name: name, members: from.start(t, members, flags...).Members,
		ids: map[uint64]uint64{}, streams: map[int]*watching{}, waits: map[int]*waiting{},
		web: &http.Client{Transport: &http.Transport{}},
	}
	s.mu.tokens = map[string]string{}
	for i, m := range s.members {
		conn, err := grpc.NewClient(m.ClientURL[len("http://"):], grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(64<<20)))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		s.conns = append(s.conns, conn)
		s.ids[uint64(i+1)] = s.completeStatus(t, conn).Header.MemberId
	}
	return s
}

// completeStatus waits until a member's status has a storage version. A new etcd has none until it has stored a term.
func (s *side) completeStatus(t testing.TB, conn *grpc.ClientConn) (resp *pb.StatusResponse) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var failure error
	timeout := s.until("a storage version", func() bool {
		resp, failure = pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
		return failure != nil || resp.StorageVersion != ""
	})
	if err := errors.Join(failure, timeout); err != nil {
		t.Fatalf("no status with a storage version from %s: %v", conn.Target(), err)
	}
	return resp
}

// stop ends the members and removes their data before the end of the test.
func (s *side) stop() {
	s.hangUp()
	for _, m := range s.members {
		m.Kill()
		_ = os.RemoveAll(m.DataDir) // the data of hundreds of members in one test could fill the disk
	}
}

// hangUp closes all streams and connections. A member that stops cleanly would otherwise wait for them.
func (s *side) hangUp() {
	for _, w := range s.streams {
		w.close()
	}
	for _, w := range slices.AppendSeq(s.orphans, maps.Values(s.waits)) {
		w.end()
	}
	s.web.CloseIdleConnections()
	for _, conn := range s.conns {
		conn.Close()
	}
}

// patience is the timeout of a call, and of the wait for the events of a watch.
const patience = time.Minute

// answer is the result of a step. Everything that always differs between clusters is masked.
type answer struct {
	messages []proto.Message
	err      error
	form     string // for JSON: the status and the deviations from the usual JSON of the message
}

func (a answer) equal(b answer) bool {
	return sameError(a.err, b.err) && a.form == b.form && slices.EqualFunc(a.messages, b.messages, proto.Equal)
}

func (a answer) String() string {
	return strings.TrimSpace(fmt.Sprintf("%s, %v %s", text(a.messages), a.err, a.form))
}

// do sends the request of a step and returns the answer.
func (s *side) do(st step) answer {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return s.ask(ctx, st)
}

func (s *side) ask(ctx context.Context, st step) answer {
	if token := s.token(st.user); token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "token", token)
	}
	switch {
	case st.raw != nil && st.json > 0:
		return s.postRaw(ctx, st)
	case st.raw != nil:
		return answer{err: s.sendRaw(ctx, st)}
	}
	c, unnamed := callOf(st), st
	st.req = proto.Clone(st.req)
	s.insertIDs(st.req)
	var a answer
	if st.json > 0 {
		a = s.postJSON(ctx, st, c)
	} else {
		a.messages, a.err = send(ctx, s.conns[st.member], c, st.req)
	}
	if a.err != nil {
		a.err = s.refusal(a.err)
		if status.Convert(a.err).Message() == "etcdserver: unhealthy cluster" && ctx.Err() == nil {
			// The cluster refuses to change its members until they have been connected for a while, so try again.
			time.Sleep(100 * time.Millisecond)
			return s.ask(ctx, unnamed)
		}
		return answer{err: a.err, form: a.form}
	}
	if len(a.messages) == 0 { // the stream ended without a message
		return a
	}
	s.learn(st.req, a.messages[0])
	for _, r := range a.messages {
		s.mask(r)
	}
	if _, ok := a.messages[0].(*pb.SnapshotResponse); ok {
		// The snapshots of the two clusters differ in size, and therefore in the number of messages.
		a.messages = a.messages[:1]
	}
	return a
}

// token returns the last token of a user, which may be invalid by now.
func (s *side) token(user string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.tokens[user]
}

// learn remembers the parts of an answer that later steps need.
func (s *side) learn(req, resp proto.Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch r := resp.(type) {
	case *pb.AuthenticateResponse:
		s.mu.tokens[req.(*pb.AuthenticateRequest).Name] = r.Token
	case *pb.MemberAddResponse:
		s.ids[addedBefore] = s.ids[addedMember]
		s.ids[addedMember] = r.Member.GetID()
	}
}

// send calls a method with one request and returns all messages of the answer. The method may be a stream in either
// direction.
func send(ctx context.Context, conn *grpc.ClientConn, c *call, req proto.Message) ([]proto.Message, error) {
	if c.path == rangeStream {
		stream, err := pb.NewKVClient(conn).RangeStream(ctx, req.(*pb.RangeRequest))
		if err != nil {
			return nil, err
		}
		return joinPieces(stream)
	}
	if !c.streams {
		resp := c.answer.New().Interface()
		err := conn.Invoke(ctx, c.path, req, resp)
		return []proto.Message{resp}, err
	}
	stream, err := openStream(ctx, conn, c.path, req)
	if err != nil {
		return nil, err
	}
	var resps []proto.Message
	for {
		resp := c.answer.New().Interface()
		err := stream.RecvMsg(resp)
		if errors.Is(err, io.EOF) && len(resps) > 0 {
			return resps, nil
		}
		if err != nil {
			return nil, err
		}
		resps = append(resps, resp)
	}
}

// openStream opens a stream, sends one request, and closes the sending side.
func openStream(
	ctx context.Context, conn *grpc.ClientConn, path string, req any, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, path, options...)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(stream.SendMsg(req), stream.CloseSend()); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return stream, nil
}

// joinPieces merges the messages of a RangeStream into one answer, because each server splits the answer differently.
func joinPieces(stream grpc.ServerStreamingClient[pb.RangeStreamResponse]) ([]proto.Message, error) {
	all := &pb.RangeResponse{}
	for {
		resp, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return []proto.Message{all}, nil
		}
		if err != nil {
			return nil, err
		}
		proto.Merge(all, resp.RangeResponse)
	}
}

// rawBytes is a codec that sends and returns bytes unchanged.
type rawBytes struct{}

func (rawBytes) Marshal(v any) ([]byte, error)      { return v.([]byte), nil }
func (rawBytes) Unmarshal(data []byte, v any) error { *v.(*[]byte) = data; return nil }
func (rawBytes) Name() string                       { return "proto" }

// sendRaw sends bytes that are usually not a valid request. It returns only the error, because the content of an answer
// is not compared.
func (s *side) sendRaw(ctx context.Context, st step) error {
	var out []byte
	var err error
	if c := callOf(st); c != nil && c.streams {
		var stream grpc.ClientStream
		if stream, err = openStream(ctx, s.conns[st.member], st.method, st.raw, grpc.ForceCodec(rawBytes{})); err == nil {
			if err = stream.RecvMsg(&out); errors.Is(err, io.EOF) {
				err = nil
			}
		}
	} else {
		err = s.conns[st.member].Invoke(ctx, st.method, st.raw, &out, grpc.ForceCodec(rawBytes{}))
	}
	for _, why := range []string{"error unmarshalling request", "failed to unmarshal the received message"} {
		if before, _, found := strings.Cut(status.Convert(err).Message(), why); found {
			// The decoder's description of the error follows. It is left out, because the decoders of the two servers
			// use different words. The two texts count as one: the released etcd and Upkeep have the first for unary
			// calls, but the tests build etcd with a newer gRPC, which always has the second.
			return status.Error(status.Code(err), before+"cannot decode the request")
		}
	}
	return err
}

// refusal masks the parts of an error that always differ between clusters.
func (s *side) refusal(err error) error {
	text := status.Convert(err).Message()
	for _, number := range slices.Sorted(maps.Keys(s.ids)) {
		text = strings.ReplaceAll(text, fmt.Sprintf("%x", s.ids[number]), fmt.Sprint("member", number))
	}
	if status.Code(err) == codes.ResourceExhausted {
		text, _, _ = strings.Cut(text, " than max (") // the size includes the IDs, which differ between the clusters
	}
	return status.Error(status.Code(err), text)
}

const (
	// In requests and masked answers, small numbers replace the IDs of members. addedMember stands for the member that
	// was added last, and addedBefore for the one that was added before it. The founding members are 1 to 3.
	addedMember = 9
	addedBefore = 8
)

// insertIDs replaces the numbers that stand for members in a request by the IDs of these members in this cluster.
func (s *side) insertIDs(req proto.Message) {
	id := func(p *uint64) {
		if real, ok := s.ids[*p]; ok {
			*p = real
		}
	}
	switch r := req.(type) {
	case *pb.AlarmRequest:
		id(&r.MemberID)
	case *pb.MemberRemoveRequest:
		id(&r.ID)
	case *pb.MemberUpdateRequest:
		id(&r.ID)
	case *pb.MemberPromoteRequest:
		id(&r.ID)
	case *pb.MoveLeaderRequest:
		id(&r.TargetID)
	}
}

// leader asks a member for the current leader, and returns the small number that replaces the leader's ID. It returns 0
// if there is no leader.
func (s *side) leader(member int) uint64 {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	resp, err := pb.NewMaintenanceClient(s.conns[member]).Status(ctx, &pb.StatusRequest{})
	if err != nil {
		return 0
	}
	return s.numberOf(resp.Leader)
}

// numberOf returns the small number that replaces the ID of a member, or the ID itself if it belongs to no member.
func (s *side) numberOf(id uint64) uint64 {
	for number, real := range s.ids {
		if real == id {
			return number
		}
	}
	return id
}

// maskNumber masks a number that differs between the clusters. It keeps 0, so that the comparison still detects a
// missing value.
func maskNumber[N int64 | uint64](n N) N {
	if n != 0 {
		return 1
	}
	return 0
}

func (s *side) mask(resp proto.Message) {
	forget(resp.ProtoReflect())
	if h := headerOf(resp); h != nil {
		for name, mask := range map[protoreflect.Name]func(uint64) uint64{
			"cluster_id": maskNumber[uint64], "member_id": s.numberOf, "raft_term": maskNumber[uint64],
		} {
			f := h.Descriptor().Fields().ByName(name)
			h.Set(f, protoreflect.ValueOfUint64(mask(h.Get(f).Uint())))
		}
	}
	switch r := resp.(type) {
	case *pb.LeaseTimeToLiveResponse:
		// The remaining time may differ by a second, so compare only whether the lease exists.
		r.TTL = min(r.TTL, 1)
		slices.SortFunc(r.Keys, slices.Compare)
	case *pb.LeaseLeasesResponse:
		slices.SortFunc(r.Leases, func(a, b *pb.LeaseStatus) int { return int(a.ID - b.ID) })
	case *pb.AuthenticateResponse:
		r.Token = ""
	case *pb.AlarmResponse:
		for _, a := range r.Alarms {
			a.MemberID = s.numberOf(a.MemberID)
		}
		slices.SortFunc(r.Alarms, func(a, b *pb.AlarmMember) int { return strings.Compare(a.String(), b.String()) })
	case *pb.StatusResponse:
		r.Version, _, _ = strings.Cut(r.Version, ".")
		if r.StorageVersion == "3.5.0" { // a new etcd reports this version for the first seconds
			r.StorageVersion = "3.7.0"
		}
		r.DbSize, r.DbSizeInUse, r.Leader = maskNumber(r.DbSize), maskNumber(r.DbSizeInUse), maskNumber(r.Leader)
		r.RaftIndex, r.RaftTerm, r.RaftAppliedIndex = maskNumber(r.RaftIndex), maskNumber(r.RaftTerm), maskNumber(r.RaftAppliedIndex)
		for i := range r.Errors { // the format is "memberID:8372... alarm:NOSPACE", in random order
			r.Errors[i] = r.Errors[i][strings.LastIndex(r.Errors[i], " ")+1:]
		}
		slices.Sort(r.Errors)
	case *pb.HashResponse:
		r.Hash = 0
	case *pb.SnapshotResponse:
		r.Blob, r.RemainingBytes, r.Version = nil, 0, ""
	case *pb.MemberAddResponse:
		s.maskMembers(append(slices.Clone(r.Members), r.Member))
		slices.SortFunc(r.Members, byName)
	case *pb.MemberListResponse:
		s.maskMembers(r.Members)
		slices.SortFunc(r.Members, byName)
	case *pb.MemberRemoveResponse:
		s.maskMembers(r.Members)
		slices.SortFunc(r.Members, byName)
	case *pb.MemberUpdateResponse:
		s.maskMembers(r.Members)
		slices.SortFunc(r.Members, byName)
	}
}

func byName(a, b *pb.Member) int { return int(a.ID) - int(b.ID) }

func (s *side) maskMembers(members []*pb.Member) {
	for _, m := range members {
		if m.ID = s.numberOf(m.ID); m.ID <= uint64(len(s.members)) {
			m.PeerURLs, m.ClientURLs = nil, nil
		}
	}
}

// forget removes fields that etcd's messages do not have, from m and all nested messages.
func forget(m protoreflect.Message) {
	m.SetUnknown(nil)
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Kind() != protoreflect.MessageKind || f.IsMap():
		case f.IsList():
			for i := range v.List().Len() {
				forget(v.List().Get(i).Message())
			}
		default:
			forget(v.Message())
		}
		return true
	})
}

// headerOf returns the header of an answer, or nil if it has none.
func headerOf(resp proto.Message) protoreflect.Message {
	m := resp.ProtoReflect()
	f := m.Descriptor().Fields().ByName("header")
	if f == nil || !m.Has(f) {
		return nil
	}
	return m.Mutable(f).Message()
}

// revisionOf returns the revision in the header of an answer, or 0 if there is none.
func revisionOf(resp proto.Message) int64 {
	h := headerOf(resp)
	if h == nil {
		return 0
	}
	return h.Get(h.Descriptor().Fields().ByName("revision")).Int()
}
