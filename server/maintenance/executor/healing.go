package executor

import (
	"context"
	"time"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/server/maintenance/repair"
)

// healed implements repair.Cluster.
type healed struct{ *Executor }

func (m *Executor) heal(ctx context.Context) { m.member.Healer.Run(ctx, healed{m}) }

func (m healed) Figures(ctx context.Context) []*schedulepb.Figures { return m.view.Figures(ctx) }

func (m healed) Note(ctx context.Context, text string) error {
	return m.schedule.note(ctx, &schedulepb.Event{Kind: schedulepb.Kind_CHECK, Member: m.member.ID, Reason: text})
}

func (m healed) Rebuild(ctx context.Context, reason string) (*schedulepb.Outcome, error) {
	work := func(ctx context.Context, _ *schedulepb.Task, report pace.ProgressFunc) (*schedulepb.Outcome, error) {
		if m.member.State.Backend.Damage() == nil {
			return &schedulepb.Outcome{Message: "the database was already replaced"}, nil
		}
		return m.workers.rebuildWith(ctx, repair.Options{Disarm: true, Report: report})
	}
	return m.agent.Call(ctx, maintenance.Asked{
		Kind: schedulepb.Kind_REBUILD, Reason: reason, Work: maintenance.WorkerFunc(work),
		HasLeader: m.view.HasLeader, PlainLog: m.view.PlainLog, Busy: m.view.busy,
	})
}

func (m healed) CheckInterval() time.Duration {
	policy := maintenance.InForce(m.schedule.Now(), m.view.Flags()).GetIntegrity()
	if !policy.GetEnabled() {
		return 0
	}
	return time.Duration(policy.Interval)
}
