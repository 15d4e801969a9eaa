package maintenance

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// watchOpen closes the open task if its member was removed, has stopped, has not reported for Timing.Abandon, or has
// been unreachable for well over its lease. It returns the time until the next check.
func (c *Coordinator) watchOpen(ctx context.Context, now time.Time, task *schedulepb.Task) time.Duration {
	if c.seen.task != task.Sequence || c.seen.reports != task.Reports {
		c.seen.task, c.seen.reports, c.seen.since = task.Sequence, task.Reports, now
	}
	message := ""
	silent := now.Sub(c.seen.since)
	stopped := c.cfg.Timing.Lease * 3 / 2 // the lease, and time for the work to stop
	switch {
	case !slices.Contains(c.cfg.ClusterView.Members(), task.Member):
		message = "the member was removed from the cluster"
	case silent >= c.cfg.Timing.Abandon:
		message = fmt.Sprintf("the member has not reported for %v", c.cfg.Timing.Abandon)
	case silent >= 2*c.cfg.Timing.Report && c.cfg.HasStopped != nil && c.cfg.HasStopped(ctx, task.Member):
		message = "the process of the member has ended"
	case task.Reports == 0: // the member may start a task that it has created itself at any time, and its lease begins only then
		return min(c.cfg.Timing.Abandon-silent, 2*c.cfg.Timing.Report)
	case silent < stopped:
		return min(min(stopped, c.cfg.Timing.Abandon)-silent, 2*c.cfg.Timing.Report)
	case c.unreachableFor(ctx, task.Member) >= stopped && c.cfg.Schedule.Now().Open.GetReports() == task.Reports:
		message = fmt.Sprintf("the member has been unreachable for %v", stopped)
	default:
		return minStep
	}
	outcome := &schedulepb.Outcome{Result: schedulepb.Outcome_ABANDONED, Message: message}
	closed := c.put(ctx, &schedulepb.Command{Action: &schedulepb.Command_Finish{Finish: &schedulepb.Finish{
		Task: task.Sequence, Outcome: withDetails(outcome, task, c.cfg.Schedule.Now()),
	}}})
	if closed && c.cfg.Abandoned != nil {
		c.cfg.Abandoned(KindName(task.Kind))
	}
	return minStep
}

// unreachableFor returns how long the leader has been unable to reach a member, or 0 if it reaches the member.
func (c *Coordinator) unreachableFor(ctx context.Context, member uint64) time.Duration {
	for _, f := range c.cfg.ClusterView.Figures(ctx) {
		for _, contact := range f.Contacts {
			if f.IsLeader && contact.Member == member {
				return time.Duration(contact.Silent)
			}
		}
	}
	return 0
}
