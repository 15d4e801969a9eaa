package clientpath

import (
	"github.com/upkeep-kv/upkeep/harness/virtualtime"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// The stand-in cannot see that a client has silently stopped renewing a lease. If a test waits for the end of a key,
// its lease is therefore put on trial: the clock follows real time for a TTL, in which only the client renews it. A
// trial is a break without a fault, which the client's renewals do not end.

// BeginTrial puts a lease on trial until the end of the running command, unless the stand-in does not renew it anyway.
func (p *Path) BeginTrial(lease int64) {
	s := p.standIn
	s.mu.Lock()
	defer s.mu.Unlock()
	// Under a hold, time would jump, and a working client would lose its lease.
	if k := s.mu.byID[lease]; k != nil && k.broken == nil && !k.unaware && s.Bubble.CanBrake() {
		k.broken = &leaseBreak{cause: "the test waits for the end of its key", optional: true, trial: true}
		routine.Signal(k.wake)
	}
}

func (k *keptLease) isOnTrial() bool { return k.broken != nil && k.broken.trial }

// endTrialLocked makes the stand-in renew a lease again. If the lease has ended, or if its client has been silent for a
// whole TTL, the trial continues as an ordinary break instead.
func (s *standIn) endTrialLocked(k *keptLease, reason string) {
	k.broken.trial = false
	if !k.gone && virtualtime.Real()-k.real < k.ttl {
		s.resumeLocked(k, reason)
		k.broken = nil
	}
	routine.Signal(k.wake)
}

// endTrials is called at the end of a command.
func (s *standIn) endTrials() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range s.mu.byID {
		if k.isOnTrial() {
			s.endTrialLocked(k, "the command has ended")
		}
	}
}
