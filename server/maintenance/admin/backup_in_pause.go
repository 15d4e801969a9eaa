package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/server/state/schedule"
)

// backUpInPause begins the backup of a request whose run a pause has refused. Nothing keeps the request, so the client
// has to repeat it after schedule.ErrBusy.
func (s Service) backUpInPause(ctx context.Context, r *upkeeppb.RunRequest) (*upkeeppb.RunResponse, error) {
	in := s.Executor.Gather(ctx)
	if in.State.Open != nil {
		return nil, schedule.ErrBusy
	}
	in.Run = &schedulepb.Run{Kind: r.Kind, Members: r.Members, Parameters: r.Parameters}
	step := maintenance.BackupPlanner{}.Plan(in)[0] // a new run has exactly one step
	if reason := cmp.Or(step.Fail, step.Blocked); reason != "" {
		return nil, status.Error(codes.FailedPrecondition, "cannot take a backup: "+reason)
	}
	command := step.Begin(in, 0)
	command.Time = s.Executor.View.Now().UnixNano()
	value, err := s.Executor.Schedule.Propose(ctx, command)
	if errors.Is(err, schedule.ErrStale) {
		return nil, schedule.ErrBusy
	}
	if err != nil {
		return nil, err
	}
	task, ok := value.(*schedulepb.Task)
	if !ok {
		return nil, fmt.Errorf("server: apply returned a %T instead of a task", value)
	}
	return &upkeeppb.RunResponse{Task: task.Sequence}, nil
}

// followTask is Follow for a task without a run.
func (s Service) followTask(ctx context.Context, task uint64, send func(*upkeeppb.FollowResponse) error) error {
	if err := s.Self.Node.LinearizableRead(ctx); err != nil { // the task may have begun through another member
		return err
	}
	var after, reports uint64
	for {
		changed := s.Executor.Schedule.Changed()
		open := s.Executor.Schedule.Now().Open
		for _, e := range s.Executor.Schedule.Events(after) {
			after = e.Sequence
			if e.Task != task {
				continue
			}
			if err := send(&upkeeppb.FollowResponse{Event: e}); err != nil || e.Type == schedulepb.Event_ENDED {
				return err
			}
		}
		if open.GetSequence() != task {
			return status.Errorf(codes.NotFound, "task %d does not exist, or ended too long ago", task)
		}
		if open.Reports != reports {
			reports = open.Reports
			if err := send(&upkeeppb.FollowResponse{Open: open}); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.Self.Stopping:
			return raftnode.ErrStopped
		case <-changed:
		}
	}
}
