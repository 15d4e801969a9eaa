package selfcheck

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/cluster/joining"
	"github.com/upkeep-kv/upkeep/server/cluster/lineage"
)

// A member that starts beside a forced successor of its cluster is held: it exchanges no raft messages, so it gives no
// other member a majority, and it serves no clients. An ordinary start needs no questions for this:
//
//	a peer refuses the member's stream, because it has another lineage   the member is held at once, and asks around
//	that peer is no successor, or a majority runs without this member    it is released
//	it is a successor                                                    the member stores the successor's members
//	the successor has stopped, or has no majority                        it is released after successorPatience
//	the successor takes writes again                                     it is held again
//	this cluster removes or replaces the forced member                   it forgets the successor
//
// Only a member that remembers a successor is held after it has served clients. So neither a forced member nor a copy
// can stop a majority that has never waited for it. advice.go tells the operator how to end a hold.

const (
	// attemptPatience is the time after its start for which a member waits to hear who has the addresses of its peers.
	attemptPatience = time.Second
	// surveyInterval is the pause between two rounds of questions.
	surveyInterval = time.Second
	// successorPatience is how long a successor must have taken no writes. It may only be restarting, or electing.
	successorPatience = 15 * time.Second
)

// hold says whether a member is held.
type hold struct {
	suspected chan struct{} // has capacity 1; asks for a survey
	released  chan struct{} // has capacity 1
	surveyed  atomic.Bool   // WatchStart has had its first answers
	// successors is replaced by WatchStart, and never changed in place.
	successors atomic.Pointer[lineage.Successors]
	mu         struct {
		sync.Mutex
		held, cleared bool  // at most one is set; cleared is final
		reason        error // nil until a survey has confirmed the suspicion
	}
}

// SuspectSuccessor holds a member that is starting, until WatchStart has asked the others. It does not block.
//
// After that, it has no effect, because WatchStart keeps asking. A successor without a majority may call twice a
// second, and a member that was muted each time would never complete an election.
func (c *Checker) SuspectSuccessor() {
	if !c.hold.surveyed.Load() {
		c.holdUntilSurvey()
	}
}

// holdUntilSurvey holds a member that is starting, until WatchStart has its next answers.
func (c *Checker) holdUntilSurvey() {
	c.hold.mu.Lock()
	defer c.hold.mu.Unlock()
	if c.Restarted && !c.hold.mu.cleared { // a running majority has added a new member, and may need its vote
		c.hold.mu.held = true
		c.Self.Transport.Mute(true)
		routine.Signal(c.hold.suspected)
	}
}

// Successors returns the successors that this member remembers. The caller must not change the result.
func (c *Checker) Successors() lineage.Successors { return *c.hold.successors.Load() }

// Held returns the reason if this member is held.
func (c *Checker) Held() error {
	c.hold.mu.Lock()
	defer c.hold.mu.Unlock()
	return c.hold.mu.reason
}

// AwaitClearance blocks until this member may serve clients. It returns false if ctx ends first.
func (c *Checker) AwaitClearance(ctx context.Context) bool {
	if c.Restarted {
		c.Self.Transport.AwaitNames(ctx)
		end := c.started.Add(attemptPatience)
		end = end.Add(c.Boot.LookupDelay())
		attempts, cancel := context.WithDeadline(ctx, end)
		defer cancel()
		c.Self.Transport.AwaitAttempts(attempts)
	}
	for !c.tryClear() {
		if routine.Await(ctx, c.hold.released) != nil {
			return false
		}
	}
	return true
}

func (c *Checker) tryClear() bool {
	c.hold.mu.Lock()
	defer c.hold.mu.Unlock()
	c.hold.mu.cleared = !c.hold.mu.held
	return c.hold.mu.cleared
}

// setHold holds the member, or releases it if reason is nil. It returns false if the member serves clients already.
func (c *Checker) setHold(reason error) bool {
	c.hold.mu.Lock()
	defer c.hold.mu.Unlock()
	if c.hold.mu.cleared {
		return false
	}
	c.hold.surveyed.Store(true)
	c.hold.mu.held, c.hold.mu.reason = reason != nil, reason
	c.Self.Transport.Mute(reason != nil)
	routine.Signal(c.hold.released)
	return true
}

// WatchStart asks the other machines from the first suspicion on. It ends with ctx, or once this member serves clients
// and remembers no successor.
func (c *Checker) WatchStart(ctx context.Context, survey func(context.Context) joining.Survey) {
	if routine.Await(ctx, c.hold.suspected) != nil {
		return
	}
	v := successorWatch{Checker: c, stored: c.Successors(), running: map[string]bool{}}
	for !c.isCleared() || len(c.Successors()) > 0 {
		outrun := c.outrun.Load()
		s := survey(ctx)
		if ctx.Err() != nil || c.settleRestore(s, outrun) {
			return
		}
		if outrun != c.outrun.Load() {
			continue
		}
		wasHeld := len(c.Successors()) > 0
		if s.Runs && !wasHeld {
			s.Successors = nil
			s.Writer = ""
		}
		if !c.isCleared() || wasHeld {
			v.remember(s)
		}
		reason := v.reasonToHold(ctx, s)
		switch isStarting := c.setHold(reason.err); {
		case isStarting:
			v.report(reason)
		case wasHeld && s.Writer != "":
			// A new start also ends the watches and the reads of its clients, and the writes of an only voter.
			c.Self.Transport.Mute(true)
			c.Fail(startAgainError("the forced cluster has returned, and this member waits beside it"))
			return
		}
		if routine.Sleep(ctx, max(surveyInterval, c.Self.Config.ElectionTimeout)) != nil {
			return
		}
	}
}

func (c *Checker) isCleared() bool {
	c.hold.mu.Lock()
	defer c.hold.mu.Unlock()
	return c.hold.mu.cleared
}

// successorWatch is the state of WatchStart.
type successorWatch struct {
	*Checker
	stored lineage.Successors // the version on the disk
	// running contains the URLs of successors that have taken writes since the start, and are not known to have
	// stopped. One that is only unreachable stays, because it may still take writes.
	running map[string]bool
	// lastSeen is the last time at which a successor may have taken writes. It begins when this member first has one,
	// because after a power cut, the successor may only boot later.
	lastSeen time.Time
	reported holdReason // the last one in the log
}

// reasonToHold returns the zero value if this member may take part in its cluster.
func (v *successorWatch) reasonToHold(ctx context.Context, s joining.Survey) holdReason {
	remembered := v.Successors()
	if s.Writer != "" {
		for u := range s.Successors {
			v.running[u] = true
		}
		v.lastSeen = time.Now()
		return v.besideWriter(s)
	}
	for _, u := range slices.Sorted(maps.Keys(v.running)) {
		if remembered[u] == 0 || slices.Contains(s.Answered, u) || v.Self.Transport.IsClosed(ctx, u) {
			delete(v.running, u)
		}
	}
	if len(v.running) > 0 || len(remembered) > 0 && v.lastSeen.IsZero() {
		v.lastSeen = time.Now()
	}
	switch {
	case s.Runs:
		return holdReason{}
	case len(v.running) > 0:
		return v.besideUnreachable(slices.Sorted(maps.Keys(v.running)))
	case len(remembered) > 0 && time.Since(v.lastSeen) <= successorPatience:
		return v.besideStopped()
	}
	for _, peer := range v.ofOtherLineage() {
		if v.isSilent(s, peer) && !slices.Contains(s.Removed, peer) {
			return besideUnidentified(v.peerURLsOf(peer))
		}
	}
	return holdReason{}
}

// remember stores the successors in a survey, and forgets the obsolete ones.
func (v *successorWatch) remember(s joining.Survey) {
	next := lineage.Successors{}
	maps.Copy(next, v.Successors())
	maps.DeleteFunc(next, func(u string, _ uint64) bool { return slices.Contains(s.Obsolete, u) })
	maps.Copy(next, s.Successors)
	v.hold.successors.Store(&next)
	if maps.Equal(next, v.stored) {
		return
	}
	if err := v.RecordFile.Change(func(r *lineage.Record) { r.Successors = next }); err != nil {
		v.Self.Logger.Warn("failed to store the members of the forced cluster", zap.Error(err))
		return
	}
	v.stored = next
}

// isSilent reports whether a survey has got no answer at any URL of a peer.
func (c *Checker) isSilent(s joining.Survey, peer uint64) bool {
	urls := c.peerURLsOf(peer)
	return len(urls) > 0 && !slices.ContainsFunc(urls, func(u string) bool { return !slices.Contains(s.Silent, u) })
}
