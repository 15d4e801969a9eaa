package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/cluster/health"
	"github.com/upkeep-kv/upkeep/server/maintenance"
)

// The history has no event if a run waits for another task, for the pause after one, or for a reason that is older than
// the run. So Follow looks for the reason when a run is silent. It backs off, because each poll asks all members.
const firstPollInterval, maxPollInterval = 2 * time.Second, time.Minute

// runWait is the state of Follow since the last event of a run.
type runWait struct {
	poll     <-chan time.Time // nil until the next poll is scheduled
	interval time.Duration
	reason   string // that was sent last
}

// explainWait returns an event that says why a run waits, or nil if it does not wait, or if the client knows why. The
// event is not part of the history.
func (s Service) explainWait(ctx context.Context, run uint64, w *runWait) *schedulepb.Event {
	w.poll, w.interval = nil, min(2*w.interval, maxPollInterval)
	in := s.Executor.Gather(ctx)
	in.Run = runOf(in.State, run)
	if in.Run == nil || in.Run.State != schedulepb.Run_OPEN {
		return nil
	}
	next := &upkeeppb.PlanStep{Kind: in.Run.Kind}
	switch steps := s.steps(in, in.Run.Kind, false); {
	case in.State.Open.GetRun() == run:
		next.Kind, next.Member = in.State.Open.Kind, in.State.Open.Member
		for _, f := range in.Members {
			switch {
			case f.Member != next.Member:
			case f.LogStalledFor > 0:
				next.Blocked = maintenance.NameOf(f) + " " + health.LogStalled
			case f.CommitStalledFor > 0:
				next.Blocked = maintenance.NameOf(f) + " " + health.CommitStalled
			}
		}
	case slices.ContainsFunc(steps, func(p *upkeeppb.PlanStep) bool { return p.Blocked == "" }):
		return nil
	case len(steps) > 0:
		next = steps[0]
	case in.State.Paused != nil || in.State.Open != nil: // the leader cannot even end the run
		next.Blocked, _ = s.held(in, maintenance.Proposal{})
	}
	if next.Blocked == "" || next.Blocked == w.reason {
		return nil
	}
	w.reason = next.Blocked
	e := &schedulepb.Event{
		Type: schedulepb.Event_WAITING, Time: in.Now.UnixNano(), Run: run, Kind: next.Kind, Member: next.Member,
		Reason: next.Blocked,
	}
	if next.NextAt != 0 {
		e.Reason += fmt.Sprintf("; %v left", time.Unix(0, next.NextAt).Sub(in.Now).Round(time.Second))
	}
	return e
}
