package clientpath

import (
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/internal/virtualtime"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// The functions in this file follow the connections of clients, to know through which members they could renew.
//
// When a member stops, its clients lose their streams of renewals. Each client opens a new stream to another member
// within a second, but sends the first renewal only when one is due. At the main endpoints, the stand-in has to guess
// until then which client a lease belongs to:
//
//   - If the lease was used through another connection that is still open, its client counts as connected.
//   - Otherwise, it belongs to the client that opens the next stream, unless this client is known to have other leases.

const (
	// reconnectTime is how long a client may take, in real time, to open a new stream of renewals.
	reconnectTime = 2 * time.Second
	// longestBackoff is how much longer it may take if its attempts have failed for a while.
	longestBackoff = 5 * time.Second
)

// conn is a connection to a member from a client outside of the bubble.
type conn struct {
	from    *Client
	address string
	port    *Port
	used    map[int64]bool // the leases that the client has granted, renewed or attached to keys through it
	failed  bool           // a call on this connection has failed
}

// connected records a new connection of a client.
func (s *standIn) connected(from *Client, port *Port, address string) *conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := &conn{from: from, address: address, port: port, used: map[int64]bool{}}
	s.mu.conns[address] = c
	return c
}

// closed is called when a connection has ended. If the client has closed it, the leases that it has renewed through
// this connection are no longer renewed.
func (s *standIn) closed(address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closedLocked(address)
}

// closing is called when a client has announced the end of a connection. The libraries of gRPC for Node then leave its
// streams open. They also replace a connection in this way after a call has failed, and the client then still needs its
// leases.
func (s *standIn) closing(address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.mu.conns[address]; c != nil && !c.failed {
		s.closedLocked(address)
	}
}

func (s *standIn) closedLocked(address string) {
	c := s.mu.conns[address]
	if c == nil {
		return
	}
	delete(s.mu.conns, address)
	for id := range c.used {
		k := s.mu.byID[id]
		switch {
		case k == nil || !k.needsStream():
		case k.owner != nil && k.owner.conn != c || k.owner == nil && s.hasClientLocked(id):
		case c.port.down.Load() || c.from.disconnected.Load():
			k.backBy = virtualtime.Real() + s.reconnectTime
		default: // the client has closed the connection
			s.dropLocked(id)
		}
	}
}

// renewsThrough reports whether a client renews a lease through the connection with the given address.
func (s *standIn) renewsThrough(address string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.mu.conns[address]
	for _, k := range s.mu.byID {
		if c != nil && k.owner != nil && k.owner.conn == c {
			return true
		}
	}
	return false
}

// uses is called for each message on a connection. It records which leases the client uses in this message.
func (s *standIn) uses(c *conn, message any) {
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
			s.mu.Lock()
			c.used[id] = true
			s.mu.Unlock()
		}
	}
}

// hasClientLocked reports whether the client of a renewed lease still has a connection.
func (s *standIn) hasClientLocked(id int64) bool {
	return slices.ContainsFunc(s.ports(), func(p *Port) bool { return s.connectedLocked(id, p) })
}

// connectedLocked reports whether the client of a lease has a connection to a port. At the main endpoints, only the
// connections count through which the lease was used.
func (s *standIn) connectedLocked(id int64, port *Port) bool {
	from := s.mu.byID[id].from
	for _, c := range s.mu.conns {
		if c.port == port && (c.used[id] || c.from == from && !from.isShared()) {
			return true
		}
	}
	return false
}

// reachesLocked reports whether the client of a lease could send a renewal to a port.
func (s *standIn) reachesLocked(id int64, port *Port) bool {
	switch k := s.mu.byID[id]; {
	case !k.needsStream():
		// Such a client may connect for each request. It is assumed to try another endpoint if its own refuses it.
		return !port.down.Load() && (port == k.route || k.route.down.Load() || s.connectedLocked(id, port))
	case k.owner != nil && k.owner.port == port:
		return true
	default:
		return !port.down.Load() && (s.connectedLocked(id, port) || port == k.route && virtualtime.Real() < k.backBy)
	}
}

// rerouteLocked selects the next port that the client of a lease reaches, and reports whether there is one.
func (s *standIn) rerouteLocked(id int64) bool {
	k, ports := s.mu.byID[id], s.ports()
	next := slices.Index(ports, k.route) + 1
	for _, port := range slices.Concat(ports[next:], ports[:next]) {
		if s.reachesLocked(id, port) {
			k.route = port
			return true
		}
	}
	return false
}

// expectBack is called when the clients of some leases can connect again. The longer gRPC has failed to connect, the
// longer it waits for the next attempt.
func (s *standIn) expectBack(concerned func(*keptLease) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := virtualtime.Real()
	for _, k := range s.mu.byID {
		if k.owner == nil && concerned(k) {
			k.backBy = now + s.reconnectTime + min(now-k.asked, longestBackoff)
		}
	}
}

// opened is called when a client has opened a stream of renewals. If a member has stopped, this may be the client of
// any lease that has no open connection. opened therefore assigns all such leases to the new connection, unless the
// connection already belongs to the client of another lease.
func (s *standIn) opened(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range c.used {
		if s.mu.byID[id] != nil {
			return
		}
	}
	for id, k := range s.mu.byID {
		if k.owner == nil && k.from == c.from && !s.hasClientLocked(id) {
			c.used[id] = true
		}
	}
}

// reconnecting reports whether a client that has lost its member may still connect to another one.
func (s *standIn) reconnecting() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, k := range s.mu.byID {
		if k.owner == nil && !k.from.lockedOut() && !s.hasClientLocked(id) && virtualtime.Real() < k.backBy {
			return true
		}
	}
	return false
}

// ended is called when a call has ended. If the client has ended its stream of renewals, its leases are no longer
// renewed. If the member has stopped, or has ended the stream because it has no leader, they are still renewed, because
// the client will open another stream.
func (s *standIn) ended(c *call, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.conn != nil && err != nil {
		c.conn.failed = true
	}
	unavailable := grpcstatus.Code(err) == codes.Unavailable &&
		strings.HasPrefix(grpcstatus.Convert(err).Message(), "etcdserver:")
	lost := map[int64]bool{} // leases whose client has lost its stream because of the member
	for id, k := range s.mu.byID {
		switch {
		case k.owner != c || !k.needsStream():
		case c.port.down.Load() || c.from.disconnected.Load() || unavailable:
			k.owner, k.backBy = nil, virtualtime.Real()+s.reconnectTime
			lost[id] = true
		default:
			s.dropLocked(id)
		}
	}
	// All these leases belong to one client. If the client has used one of them through another connection, that
	// connection counts for all of them.
	for _, c := range s.mu.conns {
		for id := range lost {
			if c.used[id] {
				maps.Copy(c.used, lost)
				break
			}
		}
	}
}
