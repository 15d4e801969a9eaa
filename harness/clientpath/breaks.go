package clientpath

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/harness/history"
	"github.com/upkeep-kv/upkeep/harness/vclock"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/harness/virtualtime"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// leaseBreak is a failure on the route of a lease's renewals. The clock follows real time until the client has renewed
// the lease by itself, or has had the time to notice its loss.
type leaseBreak struct {
	cause string
	phase phase
	// began is the time at which the clock last slowed down.
	began time.Time
	// release ends the brake of the clock. It is nil while there is none.
	release func()
	// lateAnswer is the time at which the client got an answer after a whole TTL without one, or zero.
	lateAnswer time.Time
	// optional is set if a command that runs out of real time continues with a jump, instead of failing.
	optional bool
	// trial is set while no fault is known; see trial.go.
	trial bool
}

// phase is the progress of a break in which the client has not renewed its lease.
type phase int

const (
	firstChance  phase = iota // the clock follows real time
	unreachable               // the client has had its time, but may still be trying
	secondChance              // its member answers again, so the clock follows real time once more
	abandoned
)

// reactionTime is how long a client may take to notice that a timer has expired, and to act on that.
const reactionTime = 2 * time.Second

// breakLocked records a break, unless the lease already has one. The goroutine of the lease then slows the clock down.
func (s *standIn) breakLocked(k *keptLease, cause string) {
	switch {
	case k.broken == nil:
		k.broken = &leaseBreak{cause: cause}
		routine.Signal(k.wake)
	case k.isOnTrial():
		k.broken.cause, k.broken.trial, k.broken.optional = cause, false, false
	}
}

// awaitClientLocked gives the client of a broken lease its time. It returns the time until it must be called again.
func (s *standIn) awaitClientLocked(ctx context.Context, k *keptLease, stream *ownStream) time.Duration {
	switch b := k.broken; {
	case b.phase == abandoned, b.phase == unreachable && k.from.isolated.Load():
		return k.ttl
	case b.phase == unreachable:
		s.probeLocked(ctx, k, stream)
		return k.ttl / 3
	case b.release == nil:
		s.slowLocked(k)
	case b.trial && time.Since(b.began) >= k.ttl+reactionTime:
		s.endTrialLocked(k, k.from.name+" renews it by itself")
	case time.Since(b.began) >= k.allowance() && !s.leases.ExpectsRenewal(): // the client may have replaced the lease
		s.endChanceLocked(k, k.from.name+" has not renewed it")
	}
	return atOnce
}

// endChanceLocked lets time jump again, although the client has not renewed its lease.
func (s *standIn) endChanceLocked(k *keptLease, reason string) {
	s.resumeLocked(k, reason)
	if b := k.broken; b.phase == firstChance && (k.isTrying() || k.mayTryUnseen()) {
		b.phase = unreachable
	} else if b.phase = abandoned; k.gone {
		s.dropLocked(k)
	}
}

// allowance returns for how long the clock follows real time for a broken lease. Most clients give up after one TTL,
// but one that still tries has not noticed its loss yet.
func (k *keptLease) allowance() time.Duration {
	switch {
	case k.isTrying():
		return 3*k.ttl + reactionTime
	case k.mayTryUnseen():
		return 2*k.ttl + reactionTime
	}
	return k.ttl + reactionTime
}

// isTrying reports whether the client has recently sent a renewal that has had no answer.
func (k *keptLease) isTrying() bool {
	return !k.asked.IsZero() && time.Since(k.asked) < k.ttl/3+reactionTime/2
}

// mayTryUnseen reports whether the client is cut off, or a member is stopped. The client's attempts to reach a member
// can then not be observed.
func (k *keptLease) mayTryUnseen() bool {
	return k.from.isolated.Load() ||
		slices.ContainsFunc(k.route.port.path.Ports(), func(p *Port) bool { return p.down.Load() })
}

// probeLocked finds out whether the member of a lease answers again. It renews no lease, because none has the ID 0. It
// releases the lock while it waits.
func (s *standIn) probeLocked(ctx context.Context, k *keptLease, stream *ownStream) {
	via, b := k.route, k.broken
	s.mu.Unlock()
	err := stream.renew(ctx, via, 0, atOnce)
	s.mu.Lock()
	if errors.Is(err, errGone) && b.phase == unreachable {
		b.phase = secondChance
		b.cause = via.port.name + " answers again"
		routine.Signal(k.wake)
	}
}

// slowLocked makes the clock follow real time for a broken lease.
func (s *standIn) slowLocked(k *keptLease) {
	if s.Bubble.Jumping() {
		s.renewAllLocked()
	}
	// The client counts the TTL from its own last renewal, and the members count it from that of the stand-in. The
	// brake makes both agree, so that the lease expires when it would on etcd.
	brake := vclock.Brake{Virtual: k.confirmed, Real: k.real, LongestJump: k.ttl / 2}
	if k.broken.phase == secondChance {
		brake = vclock.Brake{Virtual: time.Now(), Real: virtualtime.Real(), LongestJump: atOnce}
	}
	k.broken.release = s.Bubble.Apply(brake)
	k.broken.began = time.Now()
	routine.Signal(s.mu.slowed)
	if s.Bubble.Held() {
		s.Test.Timeline.Note(history.ByCluster, "leaves %s", k.describe())
	} else {
		s.Test.Timeline.Note(history.ByCluster, "slows the clock to real time, and leaves %s", k.describe())
	}
}

func (k *keptLease) describe() string {
	return fmt.Sprintf("lease %x to %s, because %s", k.id, k.from.name, k.broken.cause)
}

// resumeLocked ends the brake of a lease, if it has one.
func (s *standIn) resumeLocked(k *keptLease, reason string) {
	if !k.slowsClock() {
		return
	}
	k.broken.release()
	k.broken.release = nil
	s.Test.Timeline.Note(history.ByCluster, "no longer slows the clock for lease %x: %s", k.id, reason)
	if s.Bubble.CanBrake() && s.Bubble.Jumping() {
		s.renewAllLocked()
	}
}

// Bridge runs a command in virtual time, and keeps the leases of clients alive during its jumps. It ends the command
// with an error if breaks that are not optional make the clock follow real time for longer than Config.LongestAdvance.
func (p *Path) Bridge(
	ctx context.Context, command verbs.Command, run func(context.Context) (string, error),
) (string, error) {
	s := p.standIn
	if !s.isNeeded() {
		return run(ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	slowed := make(chan struct{}, 1)
	s.reportBreaksTo(slowed)
	defer s.reportBreaksTo(nil)
	go func() { cancel(s.limitRealTime(ctx, slowed, command)) }()

	begin, real := time.Now(), virtualtime.Real()
	if command.Verb == "advance" {
		s.renewAll(0)
	}
	said, err := run(ctx)
	s.endTrials()
	switch skipped := time.Since(begin) - (virtualtime.Real() - real); {
	case skipped <= atOnce:
	case s.Bubble.Held():
		s.renewAll(0) // no further message may arrive
	default:
		s.renewAll(atOnce)
	}
	if cause := context.Cause(ctx); err != nil && errors.As(cause, new(*verbs.Error)) {
		return "", cause
	}
	return said, err
}

func (s *standIn) reportBreaksTo(slowed chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.slowed = slowed
}

// limitRealTime returns an error once breaks have slowed down a command for too long, or nil when ctx has ended.
// Optional breaks end at the limit, and the time that only they have taken does not count towards the error.
func (s *standIn) limitRealTime(ctx context.Context, slowed <-chan struct{}, command verbs.Command) error {
	var total, required time.Duration
	for ctx.Err() == nil {
		if !s.Bubble.Braking() {
			select {
			case <-slowed:
			case <-ctx.Done():
			}
			continue
		}
		begin := virtualtime.Real()
		s.Bubble.SleepReal(ctx, time.Millisecond) // until the next tick
		took := virtualtime.Real() - begin
		if total += took; total >= s.LongestAdvance && ctx.Err() == nil {
			s.endOptionalBreaks()
		}
		awaited := s.awaited()
		if awaited == "" {
			continue
		}
		// The packages would skip the test after verbs.Impossible, although it may be about to fail.
		if required += took; required >= s.LongestAdvance {
			return verbs.Conflict("%s needs more than %v of real time: the cluster has left %s; "+
				"use a shorter TTL, or raise UPKEEP_LONGEST_ADVANCE", command, s.LongestAdvance, awaited)
		}
	}
	return nil
}

// endOptionalBreaks is called when a command has used up its real time.
func (s *standIn) endOptionalBreaks() {
	s.mu.Lock()
	defer s.mu.Unlock()
	reason := fmt.Sprintf("time jumps, because the command has reached UPKEEP_LONGEST_ADVANCE (%v)", s.LongestAdvance)
	for _, k := range s.mu.byID {
		if !k.slowsClock() || !k.broken.optional {
			continue
		}
		if k.isOnTrial() {
			s.endTrialLocked(k, reason)
		}
		if k.broken != nil {
			s.endChanceLocked(k, reason)
		}
	}
}

func (k *keptLease) slowsClock() bool { return k.broken != nil && k.broken.release != nil }

// awaited describes the lease with the longest TTL among those that slow down the clock for a break that is not
// optional, or returns "".
func (s *standIn) awaited() (text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var longest time.Duration
	for _, k := range s.mu.byID {
		if k.slowsClock() && !k.broken.optional && k.ttl > longest {
			longest = k.ttl
			text = fmt.Sprintf("%s, and its TTL is %v", k.describe(), k.ttl)
		}
	}
	return text
}
