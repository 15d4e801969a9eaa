package clientpath

import (
	"context"
	"time"

	"github.com/upkeep-kv/upkeep/harness/history"
	"github.com/upkeep-kv/upkeep/harness/vclock"
	"github.com/upkeep-kv/upkeep/harness/virtualtime"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// The functions in this file are for clients that the test has isolated or disconnected. Such a client may try for two
// TTLs to renew a lease. If a command may wait that long, the fault is an ordinary break. Otherwise time jumps, and the
// client is notified of a loss when it is connected again.

// cutOff is called when a client has been isolated or disconnected.
func (s *standIn) cutOff(c *Client) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range s.mu.byID {
		if k.from == c {
			s.cutOffLocked(k)
		}
	}
}

func (s *standIn) cutOffLocked(k *keptLease) {
	switch longest := s.LongestAdvance / 2; {
	case k.unaware || k.broken != nil && k.broken.phase == abandoned:
	case k.ttl <= longest:
		s.breakLocked(k, k.from.name+" is cut off")
		k.broken.optional = true
	default:
		k.unaware = true
		s.resumeLocked(k, k.from.name+" is cut off")
		s.Test.Timeline.Note(history.ByCluster, "lets time jump while %s is cut off, so it gets no time to give up "+
			"lease %x; the TTL of %v exceeds %v, which is half of UPKEEP_LONGEST_ADVANCE",
			k.from.name, k.id, k.ttl, longest)
	}
}

// reconnecting is called just before all clients are connected again.
func (s *standIn) reconnecting() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range s.mu.byID {
		if !k.from.isolated.Load() {
			continue
		}
		k.unaware = k.unaware && k.gone
		if k.broken != nil {
			k.broken.began = time.Now() // the client needs time to connect, and to renew the lease
		}
	}
}

// notifyLocked tells a client that is connected again that its lease has expired. If the client has no open stream, it
// has to ask by itself, which libraries do at least twice per TTL. notifyLocked releases the lock while it waits.
func (s *standIn) notifyLocked(ctx context.Context, k *keptLease) {
	stream, patience := k.stream, min(k.ttl/2, s.LongestAdvance)
	s.Test.Timeline.Note(history.ByCluster, "waits for %s to learn that lease %x has ended", k.from.name, k.id)
	s.mu.Unlock()
	if stream != nil {
		stream.renewals.refuse(k.id)
	}
	s.Bubble.SleepReal(ctx, patience) // ctx ends when the client gets the refusal
	s.mu.Lock()
	if ctx.Err() == nil && k.unaware {
		s.Test.Timeline.Note(history.ByCluster, "no longer waits for %s: it has not asked for lease %x within %v",
			k.from.name, k.id, patience)
		s.dropLocked(k)
	}
}

// unknownLosses returns the leases that have ended without the knowledge of their clients, which are connected again.
func (s *standIn) unknownLosses() map[int64]*Client {
	s.mu.Lock()
	defer s.mu.Unlock()
	lost := map[int64]*Client{}
	for id, k := range s.mu.byID {
		if k.unaware && k.gone && !k.from.isolated.Load() && !k.from.crashed.Load() {
			lost[id] = k.from
		}
	}
	return lost
}

// reportLosses refuses the lost leases of a client on a new stream. After a disconnection, etcd's Go client opens one
// at once, but sends nothing until a renewal is due. A stream that is in use is left alone, because its client could
// mistake the refusal for the answer to another renewal.
func (s *renewalStream) reportLosses() {
	path := s.o.path
	if len(path.standIn.unknownLosses()) == 0 {
		return
	}
	path.Bubble.AwaitReal(s.Context(), SlowRenewal, s.used.Load)
	for id, owner := range path.standIn.unknownLosses() {
		if owner == s.call.from && !s.used.Load() && s.Context().Err() == nil {
			s.refuse(id)
		}
	}
}

// AwaitNotifications blocks until the clients that are connected again have learned of the leases that they have lost
// during a jump, and have had the time to react. Call it outside of the bubble.
func (p *Path) AwaitNotifications(ctx context.Context) {
	s := p.standIn
	vclock.Await(ctx, p.LongestAdvance, func() bool { return len(s.unknownLosses()) == 0 })
	s.mu.Lock()
	left := s.mu.reactedBy - virtualtime.Real()
	s.mu.Unlock()
	if left > 0 {
		_ = routine.Sleep(ctx, left) // the command has taken effect even if its caller has left
	}
}
