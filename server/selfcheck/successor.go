package selfcheck

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/internal/joining"
)

// A member that starts beside a forced successor of its cluster is held: it exchanges no raft messages, so it gives no
// other member a majority, and it serves no clients. An ordinary start needs no questions for this:
//
//	a peer refuses the member's stream, because it has another lineage   the member is held at once, and asks around
//	that peer is no successor, or a majority runs without this member    it is released
//	the successor has stopped                                            it is released after successorPatience
//
// A member that has served clients is never held, so neither a forced member nor a copy can stop a running majority.

const (
	// attemptPatience is the time after its start for which a member waits to hear who has the addresses of its peers.
	attemptPatience = time.Second
	// surveyInterval is the pause between two rounds of questions.
	surveyInterval = time.Second
	// successorPatience is how long a successor must have been stopped. It may only be restarting, without its flag.
	successorPatience = 15 * time.Second
)

var errUnidentified = errors.New("this member takes no writes, because a cluster with the same ID runs at the " +
	"address of a peer, and does not say whether it was forced. Stop it, or give it the same --join-token-file")

// hold says whether a member is held.
type hold struct {
	suspected chan struct{} // has capacity 1; asks for a survey
	released  chan struct{} // has capacity 1
	mu        struct {
		sync.Mutex
		held, cleared bool  // at most one is set; cleared is final
		reason        error // nil until a survey has confirmed the suspicion
	}
}

// SuspectSuccessor holds a member that is starting, until WatchStart has asked the others. It does not block.
func (c *Checker) SuspectSuccessor() {
	c.hold.mu.Lock()
	defer c.hold.mu.Unlock()
	if c.Restarted && !c.hold.mu.cleared { // a running majority has added a new member, and may need its vote
		c.hold.mu.held = true
		c.Transport.Mute(true)
		routine.Signal(c.hold.suspected)
	}
}

// Held returns the reason if this member is held.
func (c *Checker) Held() error {
	c.hold.mu.Lock()
	defer c.hold.mu.Unlock()
	return c.hold.mu.reason
}

// AwaitClearance blocks until this member may serve clients. It returns false if ctx ends first.
func (c *Checker) AwaitClearance(ctx context.Context) bool {
	if c.Restarted {
		attempts, cancel := context.WithDeadline(ctx, c.started.Add(attemptPatience))
		defer cancel()
		c.Transport.AwaitAttempts(attempts)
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
	switch before := c.hold.mu.reason; {
	case c.hold.mu.cleared:
		return false
	case reason != nil && (before == nil || before == errUnidentified && reason != before):
		c.Logger.Error("there are two clusters", zap.Error(reason))
	case reason == nil && before != nil:
		c.Logger.Warn("this member continues, because the forced cluster has stopped or its own one runs")
	}
	c.hold.mu.held, c.hold.mu.reason = reason != nil, reason
	c.Transport.Mute(reason != nil)
	routine.Signal(c.hold.released)
	return true
}

// WatchStart asks the other machines from the first suspicion on, until this member serves clients or ctx ends.
func (c *Checker) WatchStart(ctx context.Context, survey func(context.Context) joining.Survey) {
	if routine.Await(ctx, c.hold.suspected) != nil {
		return
	}
	successors := map[string]time.Time{} // the last time at which each may have been running, by URL
	var choice error
	for {
		outrun := c.outrun.Load()
		s := survey(ctx)
		if ctx.Err() != nil || c.settleRestore(s, outrun) {
			return
		}
		c.trackSuccessors(ctx, s, successors)
		var reason error
		switch choice = cmp.Or(s.Choice, choice); {
		case s.Runs:
		case len(successors) > 0:
			reason = choice
		case slices.ContainsFunc(c.ofOtherLineage(), func(peer uint64) bool { return c.isSilent(s, peer) }):
			reason = errUnidentified
		}
		if outrun != c.outrun.Load() {
			continue
		}
		if !c.setHold(reason) || routine.Sleep(ctx, max(surveyInterval, c.ElectionTimeout)) != nil {
			return
		}
	}
}

// trackSuccessors adds the successors in a survey, and forgets those that have stopped. One that is only unreachable
// stays, because it may still take writes.
func (c *Checker) trackSuccessors(ctx context.Context, s joining.Survey, successors map[string]time.Time) {
	for _, u := range s.Successors {
		successors[u] = time.Now()
	}
	for _, u := range slices.Sorted(maps.Keys(successors)) {
		switch {
		case !slices.Contains(s.Answered, u) && !c.Transport.IsClosed(ctx, u):
			successors[u] = time.Now()
		case time.Since(successors[u]) > successorPatience:
			delete(successors, u)
		}
	}
}

// isSilent reports whether a survey has got no answer at any URL of a peer.
func (c *Checker) isSilent(s joining.Survey, peer uint64) bool {
	urls := c.peerURLsOf(peer)
	return len(urls) > 0 && !slices.ContainsFunc(urls, func(u string) bool { return !slices.Contains(s.Silent, u) })
}
