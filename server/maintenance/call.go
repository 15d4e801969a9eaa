package maintenance

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/state/schedule"
)

// ErrNoSchedule means that there is no leader, so the schedule cannot be changed.
var ErrNoSchedule = errors.New("there is no leader to coordinate maintenance")

// ErrStuck means that this member would not learn of its task, because its disk is full; see IsStuck.
var ErrStuck = errors.New("the disk of this member is full, so it cannot take a maintenance task")

// CallView is what a call must know about the cluster to take its turn.
type CallView interface {
	// HasLeader reports whether there is a leader. Without one, the schedule cannot be changed.
	HasLeader() bool
	// CheckLog returns an error that matches schedule.ErrPlainLog while the log must be plain, and ErrStuck while
	// this member cannot apply the log.
	CheckLog() error
	// Busy returns the name of a member that is under maintenance outside of the schedule, or "" if there is none.
	Busy(ctx context.Context) string
}

// CallError converts the errors of [Agent.Call] to those that clients receive.
func CallError(err error) error {
	switch {
	case errors.Is(err, ErrStopping):
		return raftnode.ErrStopped
	case errors.Is(err, ErrPaused):
		return status.Error(codes.Aborted, err.Error())
	}
	return err
}

// Asked describes the maintenance that Call executes.
type Asked struct {
	Kind   schedulepb.Kind
	Reason string
	// Work is the worker to use. If nil, the worker for the kind is used.
	Work Worker
	// GoesOn makes the request survive its caller: if the caller's context ends, the work still waits for its turn and runs to its end.
	GoesOn bool
	// Unscheduled is the work that starts if the schedule cannot contain the task. It may be nil. A call that finds neither a leader nor
	// an open task starts it at once. Other calls start it after Timing.Abandon without a leader, because tasks continue during an
	// election, and because an election must not start the waiting calls of all members together.
	// A member that is stuck starts it at once, because the others already have to do without it.
	Unscheduled func(ctx context.Context) (*schedulepb.Outcome, error)
	View        CallView
	// Waiting is called once for each open task for which the call has to wait. It may be nil.
	Waiting func(open *schedulepb.Task)
}

// Call executes maintenance on this member as a maintenance task, and returns the outcome. If another task is open, Call first waits for
// its end. If ctx ends earlier, Call returns an error. If there is no leader, Call returns ErrNoSchedule, and if the log must be plain,
// schedule.ErrPlainLog. In both cases, it has done nothing. With Asked.Unscheduled, it executes this work instead.
func (a *Agent) Call(ctx context.Context, asked Asked) (*schedulepb.Outcome, error) {
	if asked.GoesOn {
		return a.callDetached(ctx, asked)
	}
	waiting := &call{ctx: ctx, work: asked.Work, result: make(chan callResult, 1)}
	return a.serve(waiting, a.register(waiting), asked)
}

// serve executes a registered call, as a task if possible.
func (a *Agent) serve(waiting *call, number uint64, asked Asked) (*schedulepb.Outcome, error) {
	outcome, err := a.asTask(waiting, number, asked)
	a.unregister(number)
	lacksTask := errors.Is(err, ErrNoSchedule) || errors.Is(err, schedule.ErrPlainLog) || errors.Is(err, ErrStuck)
	if asked.Unscheduled != nil && waiting.ctx.Err() == nil && lacksTask {
		return asked.Unscheduled(waiting.ctx)
	}
	return outcome, err
}

// asTask waits until no task is open, opens one for the call, and returns its result. The work does not run here: once
// this member has applied the task, [Agent.run] finds it in the schedule, and [Agent.execute] calls Asked.Work.
func (a *Agent) asTask(waiting *call, number uint64, asked Asked) (*schedulepb.Outcome, error) {
	ctx := waiting.ctx
	var wait turnWait
	for {
		changed := a.cfg.Schedule.Changed()
		replicated := a.cfg.Schedule.Now()
		// An earlier attempt may have created the task, although its response was lost. If so, the task is still open,
		// or its result has already been delivered: the agent delivers the result before it closes the task.
		if a.created(replicated.Open, number) || len(waiting.result) > 0 {
			return a.result(waiting, number)
		}
		isTurn, err := a.checkTurn(ctx, asked, replicated.Open, &wait)
		if err != nil {
			return nil, err
		}
		if isTurn {
			err = a.openTask(ctx, asked, number, replicated)
			if err == nil {
				return a.result(waiting, number)
			}
			err = a.pauseAfter(ctx, err)
		} else {
			err = a.await(ctx, changed)
		}
		if err != nil {
			return nil, err
		}
	}
}

// openTask proposes the task of a call to Raft's log. Apply refuses it if another task has been opened since the call
// has read the schedule.
func (a *Agent) openTask(ctx context.Context, asked Asked, number uint64, read *schedulepb.State) error {
	task := &schedulepb.Task{
		Kind: asked.Kind, Member: a.cfg.Member, Reason: asked.Reason, Call: number, Incarnation: a.cfg.Incarnation,
	}
	begin := &schedulepb.Command_Begin{Begin: &schedulepb.Begin{AfterTask: read.TaskSequence + 1, Task: task}}
	_, err := a.cfg.Schedule.Propose(ctx, &schedulepb.Command{Time: a.cfg.Now().UnixNano(), Action: begin})
	return err
}

// turnWait is what a call remembers while it waits for its turn.
type turnWait struct {
	told           uint64    // the last task that was passed to Asked.Waiting
	leaderDeadline time.Time // the end of the wait for a leader; see Asked.Unscheduled
}

// checkTurn reports whether a call may open its task now. An error means that waiting does not help.
func (a *Agent) checkTurn(ctx context.Context, asked Asked, open *schedulepb.Task, wait *turnWait) (bool, error) {
	leaderless := !asked.View.HasLeader()
	if !leaderless || open != nil && wait.leaderDeadline.IsZero() {
		wait.leaderDeadline = time.Now().Add(a.cfg.Timing.Abandon)
	}
	if err := asked.View.CheckLog(); err != nil {
		return false, err
	}
	if leaderless && (asked.Unscheduled == nil || time.Now().After(wait.leaderDeadline)) {
		return false, ErrNoSchedule
	}
	if open != nil && asked.Waiting != nil && wait.told != open.Sequence {
		wait.told = open.Sequence
		asked.Waiting(open)
	}
	return !leaderless && open == nil && asked.View.Busy(ctx) == "", nil
}

// pauseAfter returns nil when a task can be proposed again after a failure, and otherwise the error for the caller.
func (a *Agent) pauseAfter(ctx context.Context, failure error) error {
	switch {
	case errors.Is(failure, schedule.ErrBusy), errors.Is(failure, schedule.ErrStale):
		return nil // another task was opened first, or an earlier attempt has created the task after all
	case errors.Is(failure, schedule.ErrPlainLog):
		return failure
	case ctx.Err() != nil:
		return ctx.Err()
	}
	select {
	case <-a.done:
		return ErrStopping
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(retryPropose):
		return nil
	}
}

// await blocks until the schedule changes, or until it is time to check again whether there is a leader.
func (a *Agent) await(ctx context.Context, changed <-chan struct{}) error {
	timer := time.NewTimer(a.cfg.Timing.Report)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-a.done:
		return ErrStopping
	case <-changed:
	case <-timer.C:
	}
	return ctx.Err() // ctx may have ended at the same time
}

// created reports whether the open task was created by the call with the given number.
func (a *Agent) created(open *schedulepb.Task, number uint64) bool {
	return open.GetCall() == number && open.Incarnation == a.cfg.Incarnation
}

// result blocks until the agent has the result of c. If the context of c ends first, the agent stops the work and then delivers the result.
//
// The leader closes the task if the agent does not take it in time. This happens if the agent's previous task does not stop. There is no
// result then, and result returns an error.
func (a *Agent) result(c *call, number uint64) (*schedulepb.Outcome, error) {
	for {
		changed := a.cfg.Schedule.Changed()
		if !a.created(a.cfg.Schedule.Now().Open, number) && a.withdraw(c, number) {
			return nil, errTakenAway
		}
		select {
		case r := <-c.result:
			return r.outcome, r.err
		case <-changed:
		case <-a.done:
			select {
			case r := <-c.result:
				return r.outcome, r.err
			default:
				return nil, ErrStopping
			}
		}
	}
}

// withdraw removes a call unless the agent has already taken its task, and reports whether the call was removed. The agent may be about to
// take the task although the leader has closed it. After withdraw, it does not start the work, which the caller no longer expects.
func (a *Agent) withdraw(c *call, number uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !c.taken {
		delete(a.mu.calls, number)
	}
	return !c.taken
}

func (a *Agent) register(c *call) uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	c.registered = time.Now()
	a.mu.lastCall++
	a.mu.calls[a.mu.lastCall] = c
	return a.mu.lastCall
}

func (a *Agent) unregister(number uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.mu.calls, number)
}

// caller returns the call on this member that waits for task, or nil if there is none.
func (a *Agent) caller(task *schedulepb.Task) *call {
	if task.Call == 0 || task.Incarnation != a.cfg.Incarnation {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	c := a.mu.calls[task.Call]
	if c != nil {
		c.taken = true
	}
	return c
}

// Progress returns the running task with its progress, and a channel that is closed when the progress changes.
func (a *Agent) Progress() (Progress, <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.progress, a.mu.moved
}

func (a *Agent) setProgress(p Progress) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.progress = p
	close(a.mu.moved)
	a.mu.moved = make(chan struct{})
}
