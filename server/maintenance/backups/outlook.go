package backups

import (
	"context"
	"encoding/json"
	"slices"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// The outlook is a detail in the outcomes of backups, so every member reports it without reading the repository.

// RestoreProblem returns backup.Outlook.Problem as of the last backup or verification, or "" if there is no repository.
func (w *Worker) RestoreProblem() string { return w.outlook().Problem }

// DropAdvice is like RestoreProblem, for backup.Outlook.DropAdvice.
func (w *Worker) DropAdvice() string { return w.outlook().DropAdvice(w.policy().GetDestination()) }

func (w *Worker) outlook() (o backup.Outlook) {
	detail := maintenance.BackupOutlook(w.cfg.Self.Schedule.Now())
	if w.policy().GetDestination() == "" || json.Unmarshal([]byte(detail), &o) != nil {
		return backup.Outlook{}
	}
	return o
}

// Verified is like Carry, for a task that has verified backups in r. That may have changed the outlook.
func (w *Worker) Verified(ctx context.Context, r *backup.Repository, message string) *schedulepb.Outcome {
	outcome := w.Carry(message)
	if own, _ := w.Repository(w.policy().GetDestination()); r == own && w.Branch() != "" {
		w.survey(ctx, r, w.Branch(), outcome)
	}
	return outcome
}

// survey lists the repository, and replaces the outlook in an outcome.
func (w *Worker) survey(ctx context.Context, r *backup.Repository, branch string, outcome *schedulepb.Outcome) {
	if outlook := r.Outlook(ctx, branch); ctx.Err() == nil {
		w.setOutlook(outcome, outlook)
	}
}

func (w *Worker) setOutlook(outcome *schedulepb.Outcome, outlook backup.Outlook) {
	if outlook.Problem != "" && w.RestoreProblem() == "" {
		w.cfg.Self.Logger.Warn("found a problem that would block a restore", zap.String("problem", outlook.Problem))
	}
	text, _ := json.Marshal(outlook) // cannot fail, because its times come from JSON
	isOutlook := func(p *schedulepb.Parameter) bool { return p.Name == maintenance.DetailOutlook }
	outcome.Details = append(slices.DeleteFunc(outcome.Details, isOutlook),
		&schedulepb.Parameter{Name: maintenance.DetailOutlook, Value: string(text)})
}
