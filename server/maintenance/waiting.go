package maintenance

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// minNote is the minimum time after an event about a step, before another one may say why it waits.
const minNote = time.Minute

type waitKey struct {
	kind   schedulepb.Kind
	member uint64
}

// note records events for steps whose reason to wait has changed, and for steps that no longer wait.
func (c *Coordinator) note(ctx context.Context, in PlanInput, steps []Proposal) {
	waiting := map[waitKey]string{}
	var order []waitKey
	for _, p := range steps {
		key := waitKey{p.Kind, p.Member}
		if _, known := waiting[key]; !known {
			waiting[key] = p.Blocked
			order = append(order, key)
		}
	}
	before := map[waitKey]string{}
	for _, w := range in.State.Waiting {
		key := waitKey{w.Kind, w.Member}
		before[key] = w.Reason
		if _, still := waiting[key]; !still {
			delete(c.noted, key) // without delay, because the followers show this entry in their status
			c.noteOne(ctx, in, key, schedulepb.Event_IDLE, "no longer due")
		}
	}
	for _, key := range order {
		if before[key] != waiting[key] {
			c.noteOne(ctx, in, key, schedulepb.Event_WAITING, waiting[key])
		}
	}
}

func (c *Coordinator) noteOne(ctx context.Context, in PlanInput, key waitKey, kind schedulepb.Event_Type, reason string) {
	if last, ok := c.noted[key]; ok && time.Since(last) < minNote {
		return
	}
	c.noted[key] = time.Now()
	if reason != "" && reason == Gate(in) {
		c.cfg.Logger.Info("postponed maintenance until the cluster is healthy",
			zap.Stringer("kind", key.kind), zap.String("reason", reason))
	}
	c.put(ctx, &schedulepb.Command{Action: &schedulepb.Command_Note{Note: &schedulepb.Note{Event: &schedulepb.Event{
		Type: kind, Kind: key.kind, Member: key.member, Reason: reason,
	}}}})
}
