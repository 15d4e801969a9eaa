package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/cluster/reconfig"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/server/state/proposal"
)

// changeMembers removes a member, promotes a learner, or both. It runs on the leader. The plan may be some seconds old, so it first plans again,
// and changes nothing if the step is no longer due.
func (w *workers) changeMembers(ctx context.Context, task *schedulepb.Task, report pace.ProgressFunc) (*schedulepb.Outcome, error) {
	remove, err := memberParameter(task, maintenance.ParamRemove)
	if err != nil {
		return nil, err
	}
	promote, err := memberParameter(task, maintenance.ParamPromote)
	if err != nil {
		return nil, err
	}
	report("checking", 0, 0)
	in := maintenance.Gather(ctx, w.view, w.schedule)
	names := map[uint64]string{}
	for _, f := range in.Members {
		names[f.Member] = maintenance.NameOf(f)
		if f.Member == task.Member {
			f.Busy = "" // with this task
		}
	}
	if !slices.ContainsFunc(maintenance.MembersPlanner{}.Plan(in), func(p maintenance.Proposal) bool {
		return p.Blocked == "" && p.Kind == task.Kind && slices.EqualFunc(p.Parameters, task.Parameters, func(a, b *schedulepb.Parameter) bool {
			return proto.Equal(a, b)
		})
	}) {
		return &schedulepb.Outcome{Message: "nothing was changed, because the state of the members has changed since this was planned"}, nil
	}
	report("changing", 0, 0)
	removed, err := w.members.Replace(ctx, remove, promote)
	var done []string
	if removed {
		done = append(done, fmt.Sprintf("%s (%x) was removed", names[remove], remove))
	}
	switch {
	case errors.Is(err, reconfig.ErrOutdated):
		done = append(done, err.Error())
	case proposal.Deposed(err):
		done = append(done, "another member leads now, and continues if necessary")
	case err != nil && removed:
		return nil, fmt.Errorf("%s, but %s is not a voter yet: %w", done[0], names[promote], err)
	case err != nil:
		return nil, err
	case promote != 0:
		done = append(done, names[promote]+" is a voter")
	}
	return &schedulepb.Outcome{Message: strings.Join(done, "; ")}, nil
}

// memberParameter returns the ID in a parameter of a task, or 0 if the task does not have the parameter.
func memberParameter(task *schedulepb.Task, name string) (uint64, error) {
	text := maintenance.Parameter(task.Parameters, name)
	if text == "" {
		return 0, nil
	}
	id, err := strconv.ParseUint(text, 16, 64)
	if err != nil {
		return 0, fmt.Errorf("%s=%q: %w", name, text, err)
	}
	return id, nil
}
