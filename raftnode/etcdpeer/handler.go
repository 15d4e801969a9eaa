package etcdpeer

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
)

// Answers serves the calls between members that are not raft messages. Errors have a gRPC code. Aborted means that this
// member is not the leader.
type Answers interface {
	Members(context.Context, *peerpb.MembersRequest) (*peerpb.MembersResponse, error)
	LeaseKeepAlive(context.Context, *pb.LeaseKeepAliveRequest) (*pb.LeaseKeepAliveResponse, error)
	LeaseTimeToLive(context.Context, *pb.LeaseTimeToLiveRequest) (*pb.LeaseTimeToLiveResponse, error)
	MemberPromote(context.Context, *pb.MemberPromoteRequest) (*pb.MemberPromoteResponse, error)
	HashKV(context.Context, *pb.HashKVRequest) (*pb.HashKVResponse, error)
}

// Service provides the functions of this member that the handler needs. They may be called concurrently.
type Service struct {
	// Admit returns an error for members that were removed.
	Admit func(from uint64) error
	// Link returns the link to a member, or nil if the member is unknown. peerURLs are the URLs that the member has sent, if any.
	Link func(from uint64, peerURLs []string) *Link
	// Snapshot receives the database that follows a MsgSnap, and returns when the database is in place.
	Snapshot func(ctx context.Context, m *raftpb.Message, database io.Reader) error
	// Answers returns nil while this member is starting or stopping.
	Answers func() Answers
	// Downgrading reports whether a downgrade of the cluster is enabled.
	Downgrading func() bool
}

// NewHandler returns a handler for the requests that members of etcd send to the peer port, except for /version.
func NewHandler(self *Self, s Service) http.Handler {
	h := &handler{self: self, Service: s}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /raft/stream/{stream}/{from}", h.stream)
	mux.HandleFunc("POST /raft", h.message)
	mux.HandleFunc("POST /raft/snapshot", h.snapshot)
	mux.HandleFunc("GET /raft/probing", h.probing)
	mux.HandleFunc("GET /members", h.members)
	mux.HandleFunc("GET /members/hashkv", h.hashKV)
	mux.HandleFunc("POST /members/promote/{id}", h.promote)
	mux.HandleFunc("POST /leases", h.renew)
	mux.HandleFunc("POST /leases/internal", h.timeToLive)
	mux.HandleFunc("GET /downgrade/enabled", h.downgrade)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(headerCluster, identity.Hex(self.ClusterID))
		// etcd names the cluster in requests for raft and for hashes.
		if named := r.Header.Get(headerCluster); named != "" && named != identity.Hex(self.ClusterID) {
			http.Error(w, "cluster ID mismatch", http.StatusPreconditionFailed)
			return
		}
		mux.ServeHTTP(w, r)
	})
}

type handler struct {
	self *Self
	Service
}

// admit returns the link to the member that sent a raft request. If the request must be refused, it sends an error response and returns
// nil. removedStatus is the status code for a member that was removed.
func (h *handler) admit(w http.ResponseWriter, r *http.Request, removedStatus int) *Link {
	w.Header().Set(headerVersion, h.self.Version)
	w.Header().Set(headerMinVersion, minVersion)
	from, err := strconv.ParseUint(r.Header.Get(headerFrom), 16, 64)
	switch {
	case !compatible(h.self.Version, r.Header.Get(headerVersion), r.Header.Get(headerMinVersion)):
		http.Error(w, "incompatible version", http.StatusPreconditionFailed)
	case r.Header.Get(headerCluster) != identity.Hex(h.self.ClusterID):
		http.Error(w, "cluster ID mismatch", http.StatusPreconditionFailed)
	case err != nil:
		http.Error(w, "malformed "+headerFrom, http.StatusBadRequest)
	case h.Admit(from) != nil:
		http.Error(w, ErrRemoved.Error(), removedStatus)
	default:
		var peerURLs []string
		if named := r.Header.Get(headerPeerURLs); named != "" {
			peerURLs = strings.Split(named, ",")
		}
		if link := h.Link(from, peerURLs); link != nil {
			return link
		}
		http.Error(w, "error sender not found", http.StatusNotFound)
	}
	return nil
}

// stream sends this member's messages in the response, until either side stops.
func (h *handler) stream(w http.ResponseWriter, r *http.Request) {
	stream := r.PathValue("stream")
	if stream != messageStream && stream != appendStream {
		http.Error(w, "invalid path", http.StatusNotFound)
		return
	}
	link := h.admit(w, r, http.StatusGone)
	if link == nil {
		return
	}
	if r.Header.Get(headerTo) != identity.Hex(h.self.ID) {
		http.Error(w, "to field mismatch", http.StatusPreconditionFailed)
		return
	}
	link.setVersion(r.Header.Get(headerVersion))
	w.WriteHeader(http.StatusOK)
	control := http.NewResponseController(w)
	if control.Flush() != nil {
		return
	}
	_ = link.serve(r.Context(), stream, deadlineWriter{w, control}, control.Flush) // after an error, the other side opens a new stream
}

// deadlineWriter makes writes fail if the other side does not read.
type deadlineWriter struct {
	io.Writer
	control *http.ResponseController
}

func (d deadlineWriter) Write(p []byte) (int, error) {
	if err := d.control.SetWriteDeadline(time.Now().Add(idleTimeout)); err != nil {
		return 0, err
	}
	return d.Writer.Write(p)
}

// message receives a single raft message.
func (h *handler) message(w http.ResponseWriter, r *http.Request) {
	link := h.admit(w, r, http.StatusForbidden)
	if link == nil {
		return
	}
	data, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxEnvelopeBytes))
	if err != nil {
		http.Error(w, "error reading raft message", http.StatusBadRequest)
		return
	}
	m := new(raftpb.Message)
	if err := proto.Unmarshal(data, m); err != nil {
		http.Error(w, "error unmarshalling raft message", http.StatusBadRequest)
		return
	}
	link.events.Received(len(data))
	if err := link.events.Deliver(r.Context(), m); err != nil {
		http.Error(w, "error processing raft message", http.StatusInternalServerError)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// snapshot receives a MsgSnap and the database that follows it.
func (h *handler) snapshot(w http.ResponseWriter, r *http.Request) {
	if h.admit(w, r, http.StatusForbidden) == nil {
		return
	}
	body := newReader(r.Body)
	m := new(raftpb.Message)
	if err := readFrame(body, m, maxEnvelopeBytes); err != nil || m.GetType() != raftpb.MsgSnap {
		http.Error(w, "unexpected raft message type", http.StatusBadRequest)
		return
	}
	if err := h.Snapshot(r.Context(), m, body); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

func (h *handler) probing(w http.ResponseWriter, _ *http.Request) {
	writeJSON(w, struct {
		OK  bool
		NOW time.Time
	}{true, time.Now()})
}

// jsonMember is a member in the response to `GET /members`.
type jsonMember struct {
	ID         uint64   `json:"id"`
	PeerURLs   []string `json:"peerURLs"`
	IsLearner  bool     `json:"isLearner,omitempty"`
	Name       string   `json:"name,omitempty"`
	ClientURLs []string `json:"clientURLs,omitempty"`
}

func toJSON(members []*pb.Member) []jsonMember {
	out := make([]jsonMember, len(members))
	for i, m := range members {
		out[i] = jsonMember{m.ID, m.PeerURLs, m.IsLearner, m.Name, m.ClientURLs}
	}
	return out
}

func fromJSON(members []jsonMember) []*pb.Member {
	out := make([]*pb.Member, len(members))
	for i, m := range members {
		out[i] = &pb.Member{ID: m.ID, PeerURLs: m.PeerURLs, IsLearner: m.IsLearner, Name: m.Name, ClientURLs: m.ClientURLs}
	}
	return out
}

func (h *handler) members(w http.ResponseWriter, r *http.Request) {
	if a := h.answers(w); a != nil {
		resp, err := a.Members(r.Context(), &peerpb.MembersRequest{})
		if fail(w, err) {
			return
		}
		writeJSON(w, toJSON(resp.Members))
	}
}

func (h *handler) hashKV(w http.ResponseWriter, r *http.Request) {
	var req pb.HashKVRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxCallBytes)).Decode(&req); err != nil {
		http.Error(w, "error unmarshalling request", http.StatusBadRequest)
		return
	}
	if a := h.answers(w); a != nil {
		resp, err := a.HashKV(r.Context(), &req)
		if err != nil { // the revision is compacted or in the future
			http.Error(w, status.Convert(err).Message(), http.StatusBadRequest)
			return
		}
		if resp.HashWithBump != 0 { // the hash that etcd computes
			resp.Hash, resp.HashWithBump = resp.HashWithBump, 0
		}
		writeJSON(w, resp)
	}
}

func (h *handler) promote(w http.ResponseWriter, r *http.Request) {
	id, err := strconv.ParseUint(r.PathValue("id"), 10, 64)
	if err != nil {
		http.Error(w, "member "+r.PathValue("id")+" not found in cluster", http.StatusNotFound)
		return
	}
	if a := h.answers(w); a != nil {
		resp, err := a.MemberPromote(r.Context(), &pb.MemberPromoteRequest{ID: id})
		if fail(w, err) {
			return
		}
		writeJSON(w, toJSON(resp.Members))
	}
}

func (h *handler) renew(w http.ResponseWriter, r *http.Request) {
	req := new(pb.LeaseKeepAliveRequest)
	if a := h.answers(w); a != nil && readCall(w, r, plain{req}) {
		resp, err := a.LeaseKeepAlive(r.Context(), req)
		switch {
		case fail(w, err):
		case resp.TTL <= 0:
			http.Error(w, noLease, http.StatusNotFound)
		default:
			writeCall(w, plain{resp})
		}
	}
}

func (h *handler) timeToLive(w http.ResponseWriter, r *http.Request) {
	req := new(pb.LeaseTimeToLiveRequest)
	if a := h.answers(w); a != nil && readCall(w, r, wrapped{req}) {
		resp, err := a.LeaseTimeToLive(r.Context(), req)
		switch {
		case fail(w, err):
		case resp.TTL < 0:
			http.Error(w, noLease, http.StatusNotFound)
		default:
			writeCall(w, wrapped{resp})
		}
	}
}

func (h *handler) downgrade(w http.ResponseWriter, _ *http.Request) {
	_, _ = io.WriteString(w, strconv.FormatBool(h.Downgrading()))
}

func (h *handler) answers(w http.ResponseWriter) Answers {
	a := h.Answers()
	if a == nil {
		http.Error(w, "member is starting or stopping", http.StatusServiceUnavailable)
	}
	return a
}

// textPrefix is the prefix of errors that clients receive.
const textPrefix = "etcdserver: "

// notLearner is the only error that members of etcd recognize by a text without textPrefix.
const notLearner = "can only promote a learner member"

// fail sends an error response if err is not nil, and reports whether it did.
func fail(w http.ResponseWriter, err error) bool {
	if err == nil {
		return false
	}
	code := http.StatusInternalServerError
	switch status.Code(err) {
	case codes.NotFound:
		code = http.StatusNotFound
	case codes.FailedPrecondition:
		code = http.StatusPreconditionFailed
	case codes.Aborted:
		code = http.StatusBadRequest
	case codes.Unavailable, codes.DeadlineExceeded:
		code = http.StatusRequestTimeout
	}
	if errors.Is(err, context.DeadlineExceeded) {
		code = http.StatusRequestTimeout
	}
	text := status.Convert(err).Message()
	if text == textPrefix+notLearner {
		text = membershipPrefix + notLearner
	}
	http.Error(w, text, code)
	return true
}

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v) // an error means that the other side has disconnected
}
