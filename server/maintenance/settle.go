package maintenance

import (
	"context"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota/room"
)

// Settling returns the time until the end of the pause after the last task. If the pause has ended, the result is 0 or negative.
func Settling(s *schedulepb.State, policy *schedulepb.Policy, now time.Time) time.Duration {
	for _, last := range slices.Backward(s.Outcomes) {
		if Parameter(last.Details, DetailForRoom) == "" {
			pause := time.Duration(policy.GetSettle())
			if gaveWay(last) {
				pause = max(pause, wayRest)
			}
			return pause - now.Sub(Passed(now, time.Unix(0, last.Ended)))
		}
	}
	return 0
}

// settle is the coordinator's step during the pause after a task. It ends the runs that have nothing left to do, and
// starts only urgent steps.
func (c *Coordinator) settle(ctx context.Context, in PlanInput) {
	beginUrgent := func(steps []Proposal, run uint64) bool {
		steps = slices.DeleteFunc(steps, func(p Proposal) bool { return !p.Urgent })
		return c.beginFirst(ctx, in, steps, run, false) || c.beginFirst(ctx, in, steps, run, true)
	}
	for _, run := range in.State.Runs {
		if !isOpen(run) {
			continue
		}
		if steps, _ := c.planRun(ctx, in, run); beginUrgent(steps, run.Id) {
			return
		}
	}
	for _, planner := range c.cfg.Planners {
		if beginUrgent(planner.Plan(in), 0) {
			return
		}
	}
}

// markUrgent lets the steps that end a NOSPACE alarm start without a pause. Steps that could repeat forever still
// pause, or no other task would ever start. These are further compactions that do not free enough, and all steps for an
// alarm that has returned right after a recovery.
func (r *recoverSteps) markUrgent() {
	last := newestOutcome(r.in.State, schedulepb.Kind_RECOVER)
	if len(r.in.Alarms) == 0 || last != nil && r.in.Now.Sub(r.in.endedAt(last)) < r.in.interval(0) {
		return
	}
	compactionHelps := slices.ContainsFunc(r.in.Members, func(f *schedulepb.Figures) bool {
		return r.full(f) && r.verdicts[f.Member].Step == room.Compact
	})
	for i, step := range r.steps {
		r.steps[i].Urgent = !step.Yields || compactionHelps
	}
}
