package maintainer

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/integrity"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/server/rebuild"
)

// check compares the histories of all members, raises CORRUPT for those that differ from the majority, and finds the first revision that
// differs.
func (w *workers) check(ctx context.Context, _ *schedulepb.Task, report pace.ProgressFunc) (*schedulepb.Outcome, error) {
	report("comparing", 0, 0)
	v, err := integrity.Compare(ctx, w.histories)
	if err != nil {
		return nil, err
	}
	rev, sum := v.MajorityHash()
	out := &schedulepb.Outcome{Hash: sum}
	for _, a := range v.Answers {
		out.Details = append(out.Details, &schedulepb.Parameter{Name: a.Member.String(), Value: a.String()})
	}
	if v.Equal() {
		out.Message = fmt.Sprintf("%d of %d members were compared up to revision %d and have the same history, hash %08x",
			v.Compared, len(v.Answers), rev, sum) + w.refusalLeft(ctx)
		return out, nil
	}
	if err := integrity.Report(ctx, w.histories, v, w.logger, func(integrity.Verdict) {}); err != nil {
		return nil, fmt.Errorf("members have different data, but the CORRUPT alarm could not be raised: %w; %s", err, v.Detail())
	}
	if v.Tie {
		out.Message = "members differ and no history has a majority, so CORRUPT is raised for no member in particular: " + v.Detail()
		return out, nil
	}
	report("searching", 0, 0)
	out.Message = "CORRUPT is raised: "
	for i, m := range v.Differing {
		if i > 0 {
			out.Message += "; "
		}
		out.Message += fmt.Sprintf("%s differs from the majority %s", m, w.differsSince(ctx, v, m, rev))
	}
	out.Message += ". " + v.Detail()
	return out, nil
}

// differsSince describes the first revision at which the history of a member differs from the majority. If this revision is already
// compacted, the text says only that.
func (w *workers) differsSince(ctx context.Context, v integrity.Verdict, m integrity.Member, rev int64) string {
	at, err := integrity.Search(ctx, w.histories, v.Healthy[0], m, rev)
	switch {
	case err != nil:
		w.logger.Warn("failed to find the first revision at which a member differs", zap.Stringer("member", m), zap.Error(err))
		return "somewhere up to revision " + strconv.FormatInt(rev, 10)
	case at == 0:
		return "in revisions that are already compacted"
	}
	return fmt.Sprintf("from revision %d on", at)
}

// rebuild replaces this member's database with an image from another member.
func (w *workers) rebuild(ctx context.Context, task *schedulepb.Task, report pace.ProgressFunc) (*schedulepb.Outcome, error) {
	o := rebuild.Options{
		Disarm: maintenance.Parameter(task.Parameters, maintenance.ParamDisarm) == "true", Report: report,
	}
	if from := maintenance.Parameter(task.Parameters, maintenance.ParamFrom); from != "" {
		id, err := strconv.ParseUint(from, 16, 64)
		if err != nil || id == 0 {
			return nil, errors.New("the member to copy the database from must be given by its hexadecimal ID")
		}
		o.From = id
	}
	before := w.backend.Sizes().File
	result, err := w.rebuilder.Rebuild(ctx, o)
	if err != nil {
		return nil, err
	}
	message := fmt.Sprintf("copied the database of member %s; both have hash %08x up to revision %d",
		identity.Hex(result.From), result.Hash, result.Revision)
	if result.Disarmed {
		message += "; its CORRUPT alarm is lowered"
	}
	return &schedulepb.Outcome{
		Message: message + w.refusalLeft(ctx), SizeBefore: before, SizeAfter: w.backend.Sizes().File, Bytes: result.SizeBytes,
		LongestPause: int64(result.Pause), Hash: result.Hash,
	}, nil
}
