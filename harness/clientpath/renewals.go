package clientpath

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/harness/virtualtime"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// The functions in this file tell the stand-in about the renewals that clients send by themselves.

// isNeeded reports whether the stand-in renews any leases. With processes, clients always have the time to do that.
func (s *standIn) isNeeded() bool { return !s.StrictLeases && !s.Bubble.RealTime() }

// asked records that a client has sent a renewal.
func (s *standIn) asked(c *call, id int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.mu.byID[id]
	if k == nil {
		return
	}
	if k.asked = time.Now(); k.asking != c {
		k.asking = c
		k.waiting = k.asked
	}
}

// answered records the answer to a client's renewal, and starts to keep the lease if it is new.
func (s *standIn) answered(ctx context.Context, c *call, id, ttl int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.mu.byID[id]
	switch {
	case ttl <= 0 && k != nil:
		k.asking = nil
		k.asked = time.Time{}
		s.goneLocked(k)
		return
	case ttl <= 0 || !s.isNeeded() || s.leases.fateOf(id) != "":
		return
	case k == nil:
		k = s.addLocked(id, time.Duration(ttl)*time.Second)
	case (k.broken != nil || k.stream == c) && virtualtime.Real()-k.real >= k.ttl:
		// The client may have given up while this renewal waited. Only a further one shows that it has not.
		s.breakLocked(k, "its client has had no answer for a whole TTL")
		k.broken.phase = firstChance
		k.broken.began = time.Now()
		k.broken.lateAnswer = time.Now()
		routine.Signal(k.wake)
	case k.isOnTrial():
	case k.broken != nil && time.Since(k.broken.lateAnswer) >= atOnce: // earlier ones have waited in the same stream
		s.resumeLocked(k, c.from.name+" has renewed it through "+c.port.name)
		k.broken = nil
		routine.Signal(k.wake)
	}
	k.from = c.from
	k.route = route{c.port, c.from.logins.userOf(ctx)}
	k.stream = c
	k.real = virtualtime.Real()
	k.virtual = time.Now()
	if k.asking == c {
		k.took = max(k.took, time.Since(k.waiting))
	}
	k.asking = nil
	k.asked = time.Time{}
	k.confirmed = time.Now()
	k.gone = false
	k.unaware = false
	if k.from.isolated.Load() { // the renewal was already on its way
		s.cutOffLocked(k)
	}
}

// leaseEnded records that a lease has expired or was revoked. wanted is set if its client needs no time to notice that.
func (s *standIn) leaseEnded(id int64, wanted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if k := s.mu.byID[id]; k != nil && wanted {
		s.dropLocked(k)
	} else {
		s.goneLocked(k)
	}
}

// goneLocked drops a lease that no longer exists, unless k is nil, or its client is still getting time to notice that.
func (s *standIn) goneLocked(k *keptLease) {
	switch {
	case k == nil:
	case k.unaware && !k.from.isolated.Load():
		s.mu.reactedBy = virtualtime.Real() + reactionTime
		s.dropLocked(k)
	case k.unaware || k.broken != nil && k.broken.phase != abandoned:
		k.gone = true
	default:
		s.dropLocked(k)
	}
}

// callEnded is called at the end of each call, with its error.
func (s *standIn) callEnded(c *call, err error) {
	if c.conn != nil && err != nil {
		c.conn.failed.Store(true)
	}
	if c.keeps {
		status := grpcstatus.Convert(err)
		refused := status.Code() != codes.Canceled && strings.HasPrefix(status.Message(), "etcdserver:")
		s.streamsEnded(refused, func(stream *call) bool { return stream == c })
	}
}

// closed is called when the connection with the given address has ended.
func (s *standIn) closed(address string) {
	s.streamsEnded(false, func(stream *call) bool { return stream.isOn(address) })
}

// closing is called when a client has announced the end of a connection, whose streams may stay open. If a call on this
// connection has failed, the client may only be replacing it.
func (s *standIn) closing(address string) {
	s.streamsEnded(false, func(stream *call) bool { return stream.isOn(address) && !stream.conn.failed.Load() })
}

// streamsEnded is called when the matching streams of renewals have ended. faulty is set if a fault is known to
// have ended them, which is a break. Without a fault, the client has either closed, or needs no stream.
func (s *standIn) streamsEnded(faulty bool, match func(*call) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range s.mu.byID {
		if k.asking != nil && match(k.asking) {
			s.breakLocked(k, k.asking.port.name+" has not answered a renewal")
			k.asking = nil
		}
		if k.stream == nil || !match(k.stream) {
			continue
		}
		k.stream = nil
		switch {
		case faulty || k.route.port.down.Load():
			s.breakLocked(k, "its stream of renewals to "+k.route.port.name+" has broken")
		case (k.broken == nil || k.isOnTrial()) && k.from.keep == verbs.KeepStreamed:
			s.dropLocked(k)
		}
	}
}

// renewsThrough reports whether a client renews a lease through the connection with the given address.
func (s *standIn) renewsThrough(address string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range s.mu.byID {
		if k.stream != nil && k.stream.isOn(address) {
			return true
		}
	}
	return false
}
