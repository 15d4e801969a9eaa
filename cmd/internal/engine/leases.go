package engine

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	etcdpb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/virtualtime"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// leases renews the leases of connected clients while virtual time is ahead of real time.
//
// A client renews its lease three times per TTL, but in real time. When virtual time passes faster, the lease would expire between two
// renewals. The engine therefore renews the lease on behalf of the client, provided that
//
//   - the client is connected, and its stream of renewals is open,
//   - the client itself has renewed the lease recently, in real time (see silence),
//   - more virtual time than real time has passed since then.
//
// A client that hangs therefore still loses its lease. While the clock is frozen, only the first condition applies, so that a debugger may stop
// the client. A program with endpoints of its own can also ask that its leases are renewed without a stream (verbs.Keeps).
//
// When a member stops, its clients lose their streams of renewals. Each client opens a new stream to another member within a second, but
// sends the first renewal only when one is due. Until then, the engine has to guess which client a lease belongs to:
//
//   - If the lease was used through another connection that is still open, its client counts as connected.
//   - Otherwise, the lease is assigned to the client that opens the next stream, unless this client is known to have other leases.
type leases struct {
	strict bool // if set, no leases are renewed
	frozen func() bool
	// reconnectTime has the value of the constant, except in tests.
	reconnectTime time.Duration
	// renew sends one renewal to the cluster. It returns false if the lease does not exist.
	renew func(ctx context.Context, id int64) (exists bool)
	ctx   context.Context // ends with the bubble
	mu    struct {
		sync.Mutex
		byID map[int64]*renewedLease
		// conns holds the open connections of clients outside of the bubble, by their addresses.
		conns map[string]*conn
		// down names the members that a command has stopped. Their clients are still running and will connect to another member.
		down map[string]bool
		// abandoned contains the leases whose renewals are lost, because of the command "crash".
		abandoned map[int64]bool
	}
}

const (
	// A client counts as hanging if it has not renewed its lease for this long, or for one TTL if that is longer. On a busy machine,
	// renewals may be late.
	silence = 5 * time.Second
	// reconnectTime is how long a client may take, in real time, to open a new stream of renewals after its member has stopped. etcd's
	// client takes half a second.
	reconnectTime = 2 * time.Second
)

// renewedLease is a lease that a client renews.
type renewedLease struct {
	owner  *call // the client's stream of renewals; nil after its member has ended it
	from   *program
	member string
	ttl    time.Duration
	// real and virtual are the times of the client's last renewal.
	real    time.Duration
	virtual time.Time
	// lost is the real time at which the client lost its last known connection because a member stopped.
	lost time.Duration
}

// needsStream reports whether the lease is renewed only as long as its client has a stream of renewals.
func (k *renewedLease) needsStream() bool { return k.from.keep == verbs.KeepStreamed }

// conn is a connection to a member from a client outside of the bubble.
type conn struct {
	from    *program
	address string
	member  string
	used    map[int64]bool // the leases that the client has granted, renewed or attached to keys through this connection
	failed  bool           // a call on this connection has failed
}

// connected records a new connection of a client.
func (l *leases) connected(from *program, member, address string) *conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &conn{from: from, address: address, member: member, used: map[int64]bool{}}
	l.mu.conns[address] = c
	return c
}

// closed is called when a connection has ended. If the client has closed it, the leases that it has renewed through this connection are no
// longer renewed.
func (l *leases) closed(address string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closedLocked(address)
}

// closing is called when a client has announced the end of a connection. The libraries of gRPC for Node then leave its streams open. They also
// replace a connection in this way after a call has failed, and the client then still needs its leases.
func (l *leases) closing(address string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.mu.conns[address]; c != nil && !c.failed {
		l.closedLocked(address)
	}
}

func (l *leases) closedLocked(address string) {
	c := l.mu.conns[address]
	if c == nil {
		return
	}
	delete(l.mu.conns, address)
	for id := range c.used {
		k := l.mu.byID[id]
		switch {
		case k == nil || !k.needsStream():
		case k.owner != nil && k.owner.conn != c || k.owner == nil && l.hasClientLocked(id):
		case l.mu.down[c.member]:
			k.lost = virtualtime.Real()
		default: // the client has closed the connection
			delete(l.mu.byID, id)
		}
	}
}

// renewsThrough reports whether a client renews a lease through the connection with the given address.
func (l *leases) renewsThrough(address string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.mu.conns[address]
	for _, k := range l.mu.byID {
		if c != nil && k.owner != nil && k.owner.conn == c {
			return true
		}
	}
	return false
}

// uses is called for each message on a connection. It records which leases the client uses in this message.
func (l *leases) uses(c *conn, message any) {
	var ids []int64
	switch m := message.(type) {
	case *pb.LeaseGrantResponse:
		ids = []int64{m.ID}
	case *pb.LeaseKeepAliveRequest:
		ids = []int64{m.ID}
	case *pb.PutRequest:
		ids = []int64{m.Lease}
	case *pb.TxnRequest:
		for _, op := range slices.Concat(m.Success, m.Failure) {
			ids = append(ids, op.GetRequestPut().GetLease())
		}
	}
	for _, id := range ids {
		if id != 0 {
			l.mu.Lock()
			c.used[id] = true
			l.mu.Unlock()
		}
	}
}

// hasClientLocked reports whether the client of a renewed lease still has a connection. For a client without endpoints of its own, only the
// connections count through which the lease was used.
func (l *leases) hasClientLocked(id int64) bool {
	from := l.mu.byID[id].from
	for _, c := range l.mu.conns {
		if c.used[id] || c.from == from && !from.isShared() {
			return true
		}
	}
	return false
}

// opened is called when a client has opened a stream of renewals. If a member has stopped, this may be the client of any lease that has no
// open connection. opened therefore assigns all such leases to the new connection, unless the connection already belongs to the client of
// another lease.
func (l *leases) opened(c *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id := range c.used {
		if l.mu.byID[id] != nil {
			return
		}
	}
	for id, k := range l.mu.byID {
		if k.owner == nil && k.from == c.from && !l.hasClientLocked(id) {
			c.used[id] = true
		}
	}
}

// reconnecting reports whether a client that has lost its member may still connect to another one.
func (l *leases) reconnecting() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, k := range l.mu.byID {
		if k.owner == nil && !k.from.crashed.Load() && !k.from.disconnected.Load() && !l.hasClientLocked(id) && virtualtime.Real()-k.lost < l.reconnectTime {
			return true
		}
	}
	return false
}

// renewed records a renewal by a client.
func (l *leases) renewed(c *call, member string, id int64) {
	if l.strict {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.abandoned[id] || c.conn != nil && l.mu.conns[c.conn.address] != c.conn && c.from.keep == verbs.KeepStreamed {
		return // the client has crashed, or has closed the connection
	}
	k := l.mu.byID[id]
	if k == nil {
		k = &renewedLease{}
		l.mu.byID[id] = k
	}
	k.owner, k.from, k.member, k.real, k.virtual = c, c.from, member, virtualtime.Real(), time.Now()
}

// answered records the time to live of a lease, and starts to renew the lease if it is new.
func (l *leases) answered(c *call, id, ttl int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := l.mu.byID[id]
	switch {
	case k == nil || k.owner != c:
	case ttl <= 0: // the lease has expired
		delete(l.mu.byID, id)
	case k.ttl == 0:
		k.ttl = time.Duration(ttl) * time.Second
		go l.keep(id, k)
	}
}

// ended is called when a call has ended. If the client has ended its stream of renewals, its leases are no longer renewed. If the member has
// stopped, or has ended the stream because it has no leader, they are still renewed, because the client will open another stream.
func (l *leases) ended(c *call, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.conn != nil && err != nil {
		c.conn.failed = true
	}
	unavailable := grpcstatus.Code(err) == codes.Unavailable && strings.HasPrefix(grpcstatus.Convert(err).Message(), "etcdserver:")
	lost := map[int64]bool{} // leases whose client has lost its stream because of the member
	for id, k := range l.mu.byID {
		switch {
		case k.owner != c || !k.needsStream():
		case l.mu.down[k.member] || unavailable:
			k.owner, k.lost = nil, virtualtime.Real()
			lost[id] = true
		default:
			delete(l.mu.byID, id)
		}
	}
	// All these leases belong to one client. If the client has used one of them through another connection, that connection counts for all
	// of them.
	for _, c := range l.mu.conns {
		for id := range lost {
			if c.used[id] {
				maps.Copy(c.used, lost)
				break
			}
		}
	}
}

// setDown records whether a member is stopped.
func (l *leases) setDown(member string, down bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.down[member] = down
}

// forget ends the renewal of all leases.
func (l *leases) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.mu.byID)
	clear(l.mu.abandoned)
}

// abandon ends the renewal of one lease, also by its client.
func (l *leases) abandon(id int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.mu.byID, id)
	l.mu.abandoned[id] = true
}

func (l *leases) isAbandoned(id int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.abandoned[id]
}

// keep renews a lease on behalf of its client until the client has disconnected or hangs.
func (l *leases) keep(id int64, k *renewedLease) {
	for routine.Sleep(l.ctx, k.ttl/2) == nil {
		l.mu.Lock()
		now := virtualtime.Real()
		current, silent := l.mu.byID[id] == k, now-k.real
		ahead := time.Since(k.virtual) - silent
		timeless, isolated := l.frozen() || !k.needsStream(), k.from.isolated.Load()
		gone := current && k.owner == nil && now-k.lost > l.reconnectTime && !l.hasClientLocked(id)
		if current && (gone || k.from.crashed.Load() || !timeless && silent > max(k.ttl, silence)) {
			delete(l.mu.byID, id)
			current = false
		}
		l.mu.Unlock()
		if !current {
			return
		}
		if !isolated && (timeless || ahead > k.ttl/10) && !l.renew(l.ctx, id) {
			return
		}
	}
}

// renewal sends all renewals through one stream. Opening a stream for each renewal would make the command "advance" slow.
type renewal struct {
	turn   chan struct{} // used as a mutex, because virtual time stands still while a goroutine waits for a sync.Mutex
	open   func(ctx context.Context) (etcdpb.Lease_LeaseKeepAliveClient, error)
	stream etcdpb.Lease_LeaseKeepAliveClient
	cancel context.CancelFunc // ends the stream
}

// renewalTimeout is how long a member may take to answer a renewal. After this time, the renewal is sent to another member.
const renewalTimeout = 500 * time.Millisecond

func (r *renewal) renew(ctx context.Context, id int64) (exists bool) {
	r.turn <- struct{}{}
	defer func() { <-r.turn }()
	// If the member at the other end of the stream has stopped, try again with a new stream.
	for range 3 {
		if r.stream == nil {
			ctx, cancel := context.WithCancel(ctx)
			stream, err := r.open(ctx)
			if err != nil {
				cancel()
				return true // the lease may still exist, and the next renewal may succeed
			}
			r.stream, r.cancel = stream, cancel
		}
		timeout := time.AfterFunc(renewalTimeout, r.cancel)
		err := r.stream.Send(&etcdpb.LeaseKeepAliveRequest{ID: id})
		if err == nil {
			var response *etcdpb.LeaseKeepAliveResponse
			if response, err = r.stream.Recv(); err == nil && timeout.Stop() {
				return response.TTL > 0
			}
		}
		r.cancel()
		r.stream = nil
	}
	return true
}
