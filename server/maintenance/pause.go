package maintenance

import (
	"context"
	"math"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// A pause stops all tasks but backups, because writes and compactions continue, and so does the risk of losing them.
//
// In a pause, apply opens no run, and admits only tasks with a Task.Call. This must stay so, or members of different
// releases would disagree on the schedule. So such a backup has the number of a call that does not exist.

// backupInPause is the Task.Call of a backup that begins in a pause.
const backupInPause = math.MaxUint64

// Begin returns the command that starts a step, unless another task has started since the input was gathered. run is
// the ID of its run, or 0.
func (p Proposal) Begin(in PlanInput, run uint64) *schedulepb.Command {
	task := &schedulepb.Task{Kind: p.Kind, Member: p.Member, Reason: p.Reason, Run: run, Parameters: p.Parameters}
	if in.State.Paused != nil && p.Kind == schedulepb.Kind_BACKUP {
		task.Call = backupInPause
	}
	return &schedulepb.Command{Action: &schedulepb.Command_Begin{Begin: &schedulepb.Begin{
		Task: task, AfterTask: in.State.TaskSequence + 1,
	}}}
}

// stepInPause is the coordinator's step while maintenance is paused and no task is open.
func (c *Coordinator) stepInPause(ctx context.Context, s *schedulepb.State) time.Duration {
	policy := InForce(s, c.cfg.ClusterView.Flags())
	if !policy.GetBackup().GetEnabled() {
		return c.cfg.Timing.Look
	}
	if rest := max(Settling(s, policy, c.cfg.ClusterView.Now()), minStep-time.Since(c.last)); rest > 0 {
		return rest
	}
	c.last = time.Now()
	in := Gather(ctx, c.cfg.ClusterView, c.cfg.Schedule)
	if steps := c.planBackup(in); !c.beginFirst(ctx, in, steps, 0, false) {
		c.note(ctx, in, steps)
	}
	return c.cfg.Timing.Look
}
