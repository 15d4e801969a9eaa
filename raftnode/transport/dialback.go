package transport

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/internal/phrases"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/etcdpeer"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
)

// A member often calls from another address than the one at which it is called: its machine has several, or a NAT is in
// between. So the receiver of a call can ask at the member's peer URL whether the call is really its own. Servers of
// XMPP know this as dialback.
//
//	m2  calls m1              with the pass HMAC(secret of m2, "m1")
//	m1  calls m2's peer URL   What is the hash of your pass for "m1"?
//	m2                        SHA-256(pass)
//
// Anybody may ask for the hash, because it does not reveal the pass. And whoever is called by m2 learns only the pass
// for itself, which m1 does not accept. A call names its receiver by its member ID, or by its URL if the ID is unknown.

const (
	// passKey is the metadata key for the pass.
	passKey = "upkeep-pass"
	// mostReceivers limits the work that one call of Digests causes.
	mostReceivers = 32
)

// PassDigest is the SHA-256 hash of a pass.
type PassDigest [sha256.Size]byte

// passFor returns the pass that the calls to a receiver carry.
func (t *Transport) passFor(receiver string) string {
	mac := hmac.New(sha256.New, []byte(t.secret))
	_, _ = io.WriteString(mac, receiver) // never fails
	return hex.EncodeToString(mac.Sum(nil))
}

func digestOf(pass string) PassDigest { return sha256.Sum256([]byte(pass)) }

// CallerPass returns the digest of the pass in the call with this context, and whether the call has a pass.
func CallerPass(ctx context.Context) (digest PassDigest, found bool) {
	passes := metadata.ValueFromIncomingContext(ctx, passKey)
	if len(passes) != 1 {
		return PassDigest{}, false
	}
	return digestOf(passes[0]), true
}

// RegisterDialback adds the service that confirms the calls of this transport to a server. Register includes it.
func (t *Transport) RegisterDialback(server grpc.ServiceRegistrar) {
	peerpb.RegisterDialbackServer(server, dialbackService{transport: t})
}

type dialbackService struct {
	peerpb.UnimplementedDialbackServer
	transport *Transport
}

func (s dialbackService) Digests(_ context.Context, r *peerpb.PassDigestsRequest) (*peerpb.PassDigestsResponse, error) {
	if len(r.Receivers) > mostReceivers {
		return nil, status.Errorf(codes.InvalidArgument, "transport: more than %d receivers", mostReceivers)
	}
	response := &peerpb.PassDigestsResponse{MemberId: s.transport.config.ID}
	for _, receiver := range r.Receivers {
		digest := digestOf(s.transport.passFor(receiver))
		response.Digests = append(response.Digests, digest[:])
	}
	return response, nil
}

// Callee describes the process at a peer URL.
type Callee struct {
	// Passes identifies its calls to this member.
	Passes []PassDigest
	// ID is the member as which it calls, or 0.
	ID uint64
	// IsSelf is set if it is this process.
	IsSelf bool
	// HasNoPasses is set if it is a member of this cluster that cannot confirm its calls, such as one that runs etcd.
	HasNoPasses bool
	// MemberURLs has the peer URLs in its member list, if it is a running member of this cluster.
	MemberURLs []string
}

// CallBack asks the process at a peer URL how to recognize its calls, and which members it knows. ownURLs are the URLs
// at which it may call this member.
func (t *Transport) CallBack(ctx context.Context, peerURL string, ownURLs []string) (Callee, error) {
	addresses, err := addressesOf([]string{peerURL})
	if err != nil {
		return Callee{}, err
	}
	// The calls have no envelope, so that another cluster at this URL takes no notice of them.
	conn, err := t.dialWith(addresses, 1, t.connect)
	if err != nil {
		return Callee{}, err
	}
	defer conn.Close()

	self := identity.Hex(t.config.ID)
	receivers := append([]string{self}, ownURLs[:min(len(ownURLs), mostReceivers-1)]...)
	response, err := peerpb.NewDialbackClient(conn).Digests(ctx, &peerpb.PassDigestsRequest{Receivers: receivers})
	if err != nil && !isForeign(err) {
		return Callee{}, err
	}
	callee := Callee{MemberURLs: t.memberURLs(ctx, &EitherConn{conn, etcdpeer.Conn{Self: &t.etcd, URLs: addresses}})}
	if err != nil && callee.MemberURLs == nil { // for example, a proxy whose member is down
		return Callee{}, err
	}
	for _, digest := range response.GetDigests() {
		if len(digest) == sha256.Size && len(callee.Passes) < len(receivers) {
			callee.Passes = append(callee.Passes, PassDigest(digest))
		}
	}
	callee.ID = response.GetMemberId()
	callee.HasNoPasses = err != nil
	callee.IsSelf = slices.Contains(callee.Passes, digestOf(t.passFor(self)))
	return callee, nil
}

// memberURLs returns the peer URLs in the member list of a process, or nil unless it answers as part of this cluster.
func (t *Transport) memberURLs(ctx context.Context, conn grpc.ClientConnInterface) (urls []string) {
	list, err := peerpb.NewPeerClient(conn).Members(ctx, &peerpb.MembersRequest{})
	if err != nil || list.ClusterId != t.config.ClusterID || t.isOtherLineage(list.GetLineage()) {
		return nil
	}
	for _, m := range list.Members {
		urls = append(urls, m.PeerURLs...)
	}
	return urls
}

// Unrecognized returns the explanation of a peer that does not recognize this member as the caller, and has therefore
// refused the last attempt to open a stream. Otherwise, it returns "".
func (t *Transport) Unrecognized(id uint64) string {
	p := t.peer(id)
	if p == nil {
		return ""
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if reason := status.Convert(p.mu.failure).Message(); strings.Contains(reason, phrases.UnknownCaller) {
		return reason
	}
	return ""
}
