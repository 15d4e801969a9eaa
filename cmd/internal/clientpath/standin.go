package clientpath

import (
	"cmp"
	"context"
	"net"
	"slices"
	"sync"
	"time"

	etcdpb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/virtualtime"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// standIn sends the renewals that clients would have sent, while virtual time is ahead of real time. It acts like
// etcd's Go client, so that a lease is lost when the client itself would lose it:
//
//   - It renews three times per TTL, as the client's user, through the member of the client's last renewal.
//   - It waits for a member that does not answer. After an error, it tries the next one that the client uses.
//   - After a whole TTL without an answer it gives the lease up, and tells the client.
//
// It stops when the client ends its stream of renewals, or hangs. While the clock is frozen, a client never counts as
// hanging, so that a debugger may stop it. For a client that needs no stream (verbs.Keeps), it never gives up.
type standIn struct {
	Config
	leases        *Leases
	ports         func() []*Port
	reconnectTime time.Duration
	ctx           context.Context
	close         context.CancelFunc
	mu            struct {
		sync.Mutex
		byID map[int64]*keptLease
		// conns holds the open connections of clients, by their addresses.
		conns map[string]*conn
	}
}

const (
	// A client counts as hanging if it has not renewed its lease for this long, or for one TTL if that is longer. On a
	// busy machine, renewals may be late.
	silence = 5 * time.Second
	// retryPause is the pause of etcd's client before it opens a new stream of renewals.
	retryPause = 500 * time.Millisecond
)

// keptLease is a lease that a client keeps alive. standIn.mu guards it.
type keptLease struct {
	owner  *call          // the client's stream of renewals; nil after a fault has ended it
	stream *renewalStream // has answered the last renewal, or is nil
	from   *Client
	caller caller
	route  *Port // gets the next renewal
	ttl    time.Duration
	stop   context.CancelFunc
	// confirmed is the time of the last successful renewal, by the client or the stand-in.
	confirmed time.Time
	// real and virtual are the times of the client's own last success, and asked is the real time of its last attempt.
	real, asked time.Duration
	virtual     time.Time
	// backBy is the real time by which a client that has lost its connections should have a new one.
	backBy time.Duration
}

// caller is the part of a client's metadata that decides how a member treats its renewals.
type caller struct {
	user string
	// needsLeader makes a member without a leader end the stream, so that the client can try another one.
	needsLeader bool
}

// needsStream reports whether the lease is renewed only as long as its client has a stream of renewals.
func (k *keptLease) needsStream() bool { return k.from.keep == verbs.KeepStreamed }

func newStandIn(c Config, leases *Leases, ports func() []*Port) *standIn {
	s := &standIn{Config: c, leases: leases, ports: ports, reconnectTime: cmp.Or(c.ClientTime, reconnectTime)}
	s.ctx, s.close = context.WithCancel(context.Background())
	s.mu.byID, s.mu.conns = map[int64]*keptLease{}, map[string]*conn{}
	return s
}

// renewed records that a client has sent a renewal.
func (s *standIn) renewed(id int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if k := s.mu.byID[id]; k != nil {
		k.asked = virtualtime.Real()
	}
}

// answered records the answer to a client's renewal, and starts to keep the lease if it is new.
func (s *standIn) answered(ctx context.Context, c *call, id, ttl int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	closed := c.conn != nil && s.mu.conns[c.conn.address] != c.conn && c.from.keep == verbs.KeepStreamed
	k := s.mu.byID[id]
	switch {
	case ttl <= 0:
		s.dropLocked(id)
		return
	case s.StrictLeases || closed || s.leases.fateOf(id) != "":
		return
	case k == nil:
		keeping, stop := context.WithCancel(s.ctx)
		k = &keptLease{ttl: time.Duration(ttl) * time.Second, stop: stop}
		s.mu.byID[id] = k
		go s.keep(keeping, id, k)
	}
	needsLeader := metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataRequireLeaderKey)
	k.caller = caller{c.from.logins.userOf(ctx), slices.Contains(needsLeader, rpctypes.MetadataHasLeader)}
	k.owner, k.from, k.route = c, c.from, c.port
	k.real, k.virtual = virtualtime.Real(), time.Now()
	k.asked, k.confirmed, k.stream = k.real, k.virtual, c.renewals
}

func (s *standIn) dropLocked(id int64) {
	if k := s.mu.byID[id]; k != nil {
		k.stop()
		delete(s.mu.byID, id)
	}
}

// forget ends the renewal of all leases.
func (s *standIn) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range s.mu.byID {
		s.dropLocked(id)
	}
}

// keep renews a lease until ctx ends.
func (s *standIn) keep(ctx context.Context, id int64, k *keptLease) {
	var stream ownStream
	defer stream.close()
	s.mu.Lock()
	first := *k
	s.mu.Unlock()
	if first.needsStream() && !s.Bubble.RealTime() {
		// A member that is stopping serves only the streams that are already open, such as that of the client.
		_ = stream.open(ctx, first.route, first.caller) // the renewal tries again
	}
	for pause := first.ttl / 3; routine.Sleep(ctx, pause) == nil; {
		pause = s.attend(ctx, id, k, &stream)
	}
}

// attend does whatever the client would do about a lease at this time. It returns the time until the next call.
func (s *standIn) attend(ctx context.Context, id int64, k *keptLease, stream *ownStream) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, age := virtualtime.Real(), time.Since(k.confirmed)
	timeless, ahead := s.Bubble.Frozen() || !k.needsStream(), time.Since(k.virtual)-(now-k.real)
	patience := k.ttl - age
	if !k.needsStream() {
		patience = k.ttl / 3
	}
	switch {
	case ctx.Err() != nil:
	case k.from.crashed.Load() || s.leases.fateOf(id) == crashed || !timeless && now-k.asked > max(k.ttl, silence):
		s.dropLocked(id)
	case age < k.ttl/3:
		return k.ttl/3 - age
	case !timeless && ahead <= k.ttl/10: // the client keeps up by itself
	case patience <= 0:
		s.dropLocked(id)
		s.Test.Timeline.Note(k.from.name, "gives up lease %x: %s has not renewed it for %v", id, k.route.name, k.ttl)
		s.leases.setFate(id, gaveUp)
		go k.stream.refuse(id)
	case !k.from.isolated.Load() && s.reachesLocked(id, k.route):
		route, as := k.route, k.caller
		s.mu.Unlock()
		ttl, err := stream.renew(ctx, route, as, id, patience)
		s.mu.Lock()
		switch {
		case ctx.Err() != nil:
		case err == nil && ttl > 0:
			k.confirmed = time.Now()
			return k.ttl / 3
		case err == nil:
			s.dropLocked(id)
			go k.stream.refuse(id)
		case k.needsStream() && time.Since(k.confirmed) >= k.ttl:
			return 0
		case k.route == route:
			s.rerouteLocked(id)
		}
	case !k.from.isolated.Load() && s.rerouteLocked(id):
		return 0 // the client has noticed the end of its connection before the renewal was due
	}
	return retryPause
}

// ownStream is the stand-in's stream of renewals for one lease. A stream for each renewal would slow down virtual time.
type ownStream struct {
	etcdpb.Lease_LeaseKeepAliveClient
	port   *Port // nil while the stream is closed
	caller caller
	ctx    context.Context
	cancel context.CancelFunc
}

func (o *ownStream) open(ctx context.Context, port *Port, as caller) (err error) {
	o.close()
	client := port.client()
	if client == nil {
		return net.ErrClosed
	}
	if as.needsLeader {
		ctx = clientv3.WithRequireLeader(ctx)
	}
	o.ctx, o.cancel = context.WithCancel(metadata.AppendToOutgoingContext(ctx, userKey, as.user))
	o.port, o.caller = port, as
	defer time.AfterFunc(retryPause, o.cancel).Stop()
	o.Lease_LeaseKeepAliveClient, err = etcdpb.NewLeaseClient(client.ActiveConnection()).LeaseKeepAlive(o.ctx)
	if err != nil {
		o.close()
	}
	return err
}

func (o *ownStream) close() {
	if o.port != nil {
		o.cancel()
		o.port = nil
	}
}

// renew sends one renewal, and returns the TTL in its answer.
func (o *ownStream) renew(ctx context.Context, port *Port, as caller, id int64, limit time.Duration) (int64, error) {
	if o.port != port || o.caller != as || o.Context().Err() != nil {
		if err := o.open(ctx, port, as); err != nil {
			return 0, err
		}
	}
	defer time.AfterFunc(limit, o.cancel).Stop()
	if err := port.attached().Admit(o.ctx, &pb.LeaseKeepAliveRequest{}); err != nil {
		return 0, err
	}
	_ = o.Send(&etcdpb.LeaseKeepAliveRequest{ID: id}) // Recv returns the error
	response, err := o.Recv()
	return response.GetTTL(), err
}
