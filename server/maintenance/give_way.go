package maintenance

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/internal/phrases"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// A client's write goes before the order of tasks. If a member needs a defragmentation for its writes, and a backup or
// a comparison is open, the member records this in the schedule, where the member with the task sees it. The task
// then gives way: it ends as cancelled, and is due again after the defragmentation.
//
// A task that makes no progress always gives way. Otherwise, it does not if the previous attempt already did, because
// near the quota no backup might ever complete.

// ErrGaveWay is the cancellation cause of a task that gives way. Its text marks the outcome of such a task.
var ErrGaveWay = errors.New(phrases.GaveWay)

const (
	// stalledAfter is the time without progress after which a task gives way again.
	stalledAfter = 3 * time.Second
	// wayRest is the shortest pause after a task has given way. Meanwhile, the waiting member opens its task.
	wayRest = 5 * time.Second
)

// RequestWay returns the event with which a member asks the open task to give way. It returns nil if the task is of a
// kind that never does, or if a member has already asked.
func RequestWay(s *schedulepb.State, member uint64) *schedulepb.Event {
	if kind := s.Open.GetKind(); kind != schedulepb.Kind_BACKUP && kind != schedulepb.Kind_CHECK || wayRequested(s) {
		return nil
	}
	return &schedulepb.Event{
		Type: schedulepb.Event_WAITING, Kind: schedulepb.Kind_DEFRAG, Member: member, Reason: wayReason(s.Open),
	}
}

func wayReason(open *schedulepb.Task) string {
	return fmt.Sprintf(phrases.WayRequest, open.GetSequence())
}

func wayRequested(s *schedulepb.State) bool {
	return slices.ContainsFunc(s.Waiting, func(w *schedulepb.Waiting) bool { return w.Reason == wayReason(s.Open) })
}

// mustGiveWay reports whether the open task has to end. idle is the time since its last progress.
func mustGiveWay(s *schedulepb.State, idle time.Duration) bool {
	return wayRequested(s) && (idle >= stalledAfter || !gaveWay(newestOutcome(s, s.Open.GetKind())))
}

// gaveWay reports whether a task has given way. o may be nil.
func gaveWay(o *schedulepb.Outcome) bool {
	return o.GetResult() == schedulepb.Outcome_CANCELLED && o.Message == ErrGaveWay.Error()
}
