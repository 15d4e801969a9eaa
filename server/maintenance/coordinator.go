package maintenance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/schedule"
)

const (
	// minStep is the minimum time between two collections of all members' figures, so that frequent changes of the schedule do not load
	// the leader.
	minStep = time.Second
	// urgentLook is the longest time between two collections of the figures while a NOSPACE alarm is raised, or while a voter is missing. The
	// recovery may have to wait until a disk has free space again, a compaction has ended, or a standby has caught up. The leader can see this
	// only in the figures, because it does not change the schedule.
	urgentLook = 3 * time.Second
	// minNote is the minimum time between two events about the same blocked step.
	minNote = time.Minute
)

// ClusterView is the part of the server that the coordinator needs. Its methods are safe for concurrent use.
type ClusterView interface {
	// Now returns the time of this member's clock.
	Now() time.Time
	IsLeader() bool
	// LeaderChanged returns a channel that is closed at the next change of leader.
	LeaderChanged() <-chan struct{}
	// Figures returns the figures of all members, sorted by ID. It blocks until all members have answered or ctx ends.
	Figures(ctx context.Context) []*schedulepb.Figures
	// Members returns the IDs of all members.
	Members() []uint64
	// Alarms returns all raised alarms that this member has applied.
	Alarms() []*pb.AlarmMember
	// PlainLog reports whether the log must be plain.
	PlainLog() bool
	// Flags returns the policy from this member's flags.
	Flags() *schedulepb.Policy
	Retained(now time.Time) Retained
}

// NamedPlanner is a planner with the kind of the runs that it can plan.
type NamedPlanner struct {
	Kind schedulepb.Kind
	Planner
	// Plain reports whether the planner can also be used while the log must be plain; see package proposal.
	Plain bool
}

// CoordinatorConfig configures a Coordinator.
type CoordinatorConfig struct {
	ClusterView ClusterView
	Schedule    Schedule
	// Planners are called in this order. If several planners have a step that is not blocked, they take turns; see lastTurn.
	Planners []NamedPlanner
	// Poked makes the leader plan at once. It signals changes that are not part of the schedule, such as a new alarm.
	Poked  <-chan struct{}
	Timing Timing
	Logger *zap.Logger
	// HasStopped reports whether the machine of a member says that its process has ended. It may be nil.
	HasStopped func(ctx context.Context, member uint64) bool
	// Abandoned is called when this coordinator has closed a task as abandoned. It may be nil.
	Abandoned func(kind string)
}

// Coordinator starts tasks while its member leads. Its plans depend only on replicated state and on the current figures of the members. So
// when the leader changes, the new leader continues where the old one stopped.
type Coordinator struct {
	cfg  CoordinatorConfig
	loop routine.Loop

	// The fields below are owned by the coordinator's goroutine.

	// seen identifies the last report of the open task, and the time at which this member first saw it.
	seen struct {
		task, reports uint64
		since         time.Time
	}
	noted       map[waitKey]time.Time
	last        time.Time       // time at which the figures were last collected
	wrongClocks map[uint64]bool // members with a wrong clock, for which a warning was already logged
	fewVoters   string          // the last result of FewVoters
	// opened maps each open run to the time at which this member first saw it.
	opened map[uint64]time.Time
	// refused is the number of the first task that can have started after this member first saw the current alarms, or 0 if there are none.
	refused uint64
}

type waitKey struct {
	kind   schedulepb.Kind
	member uint64
}

// StartCoordinator returns a running Coordinator. Close stops it.
func StartCoordinator(cfg CoordinatorConfig) *Coordinator {
	c := &Coordinator{cfg: cfg, noted: map[waitKey]time.Time{}, opened: map[uint64]time.Time{}}
	c.loop.Start(c.run)
	return c
}

// Close stops the coordinator and blocks until its current step has ended.
func (c *Coordinator) Close() { c.loop.Stop() }

func (c *Coordinator) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		led := c.cfg.ClusterView.LeaderChanged()
		changed := c.cfg.Schedule.Changed()
		c.seeRuns()
		c.seeAlarms()
		if c.cfg.ClusterView.IsLeader() {
			timer.Reset(c.step(ctx))
		} else {
			timer.Stop()
			// Forget the last report. If this member leads again, the open task gets the full time for its next report.
			c.seen.task = 0
		}
		select {
		case <-ctx.Done():
			return
		case <-led:
		case <-changed:
		case <-c.cfg.Poked:
		case <-timer.C:
		}
	}
}

// step is called regularly while this member leads. If a task is open, step closes it if its member no longer reports. Otherwise, step ends
// the runs that are complete, and starts the next task. It returns the time after which it must be called again at the latest.
func (c *Coordinator) step(ctx context.Context) time.Duration {
	now := time.Now()
	s := c.cfg.Schedule.Now()
	if s.Open != nil {
		return c.watchOpen(ctx, now, s.Open)
	}
	if s.Paused != nil {
		return c.cfg.Timing.Look
	}
	if rest := Settling(s, InForce(c.cfg.Schedule.Now(), c.cfg.ClusterView.Flags()), c.cfg.ClusterView.Now()); rest > 0 {
		c.endRuns(ctx, s)
		return rest
	}
	if rest := c.last.Add(minStep).Sub(now); rest > 0 {
		return rest
	}
	in := Gather(ctx, c.cfg.ClusterView, c.cfg.Schedule)
	c.last = now
	c.logClocks(in.Members)
	c.logFewVoters(in)
	next := c.cfg.Timing.Look
	if len(in.raised(pb.AlarmType_NOSPACE)) > 0 {
		next = min(next, urgentLook)
	}
	for _, p := range c.propose(ctx, in) {
		switch {
		case !p.NextAt.IsZero():
			next = min(next, max(minStep, p.NextAt.Sub(in.Now)))
		case p.Kind == schedulepb.Kind_MEMBERS && p.Blocked != "":
			next = min(next, urgentLook)
		}
	}
	for _, run := range in.State.Runs { // call step again at the deadline of the run, which then fails
		if run.State == schedulepb.Run_OPEN && run.Deadline != 0 {
			next = min(next, max(minStep, c.timeLeft(run)))
		}
	}
	return next
}

// seeRuns records when this member first saw each open run. Every member does this, because any of them may become the leader.
func (c *Coordinator) seeRuns() {
	open := map[uint64]time.Time{}
	for _, run := range c.cfg.Schedule.Now().Runs {
		if run.State != schedulepb.Run_OPEN {
			continue
		}
		seen, known := c.opened[run.Id]
		if !known {
			seen = time.Now()
		}
		open[run.Id] = seen
	}
	c.opened = open
}

// seeAlarms records when this member first saw that writes are refused. Like seeRuns, every member calls it.
func (c *Coordinator) seeAlarms() {
	switch {
	case len(c.cfg.ClusterView.Alarms()) == 0:
		c.refused = 0
	case c.refused == 0:
		c.refused = c.cfg.Schedule.Now().TaskSequence + 1
	}
}

// timeLeft returns the remaining part of a run's timeout. The timeout starts when this member first saw the run. run.Deadline cannot be
// compared with this member's clock, because it comes from the clock of the member that received the request.
func (c *Coordinator) timeLeft(run *schedulepb.Run) time.Duration {
	timeout := time.Duration(run.Deadline - run.Requested)
	seen, known := c.opened[run.Id]
	if !known { // the run was opened during this step, so its whole timeout is left
		return timeout
	}
	return timeout - time.Since(seen)
}

// InForce returns the effective policy: the parts that are set in the schedule, and the flags for the other parts.
func InForce(s *schedulepb.State, flags *schedulepb.Policy) *schedulepb.Policy {
	return WithFlags(s.Policy, flags)
}

// WithFlags returns the policy to follow: the parts that operators have set, and the values of the flags for all other parts.
// fromOperators may be nil. WithFlags does not modify its arguments.
func WithFlags(fromOperators, flags *schedulepb.Policy) *schedulepb.Policy {
	if fromOperators == nil {
		return flags
	}
	all := &schedulepb.Policy{
		Defrag: cmp.Or(fromOperators.Defrag, flags.GetDefrag()), Backup: cmp.Or(fromOperators.Backup, flags.GetBackup()),
		Integrity: cmp.Or(fromOperators.Integrity, flags.GetIntegrity()), Recover: cmp.Or(fromOperators.Recover, flags.GetRecover()),
		Settle: fromOperators.Settle, Members: fromOperators.Members,
	}
	if FollowsFlags(fromOperators.Backup) {
		all.Backup = proto.CloneOf(fromOperators.Backup)
		all.Backup.Enabled, all.Backup.Destination = flags.GetBackup().GetEnabled(), flags.GetBackup().GetDestination()
	}
	if fixed := flags.GetMembers(); fixed != nil { // in a StatefulSet, the replicas determine the number of voters
		all.Members = &schedulepb.MembersPolicy{Voters: fixed.Voters, ReplaceAfter: all.Members.GetReplaceAfter(), All: all.Members.GetAll()}
	}
	if flags != nil {
		all.Settle = cmp.Or(all.Settle, flags.Settle)
	}
	return all
}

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

// Gather collects the figures of all members and returns the input for planners.
func Gather(ctx context.Context, clusterView ClusterView, replicated Schedule) PlanInput {
	members := clusterView.Figures(ctx)
	return Input(clusterView, replicated.Now(), members)
}

// Input returns the input for planners from a schedule and from figures that were collected earlier.
func Input(clusterView ClusterView, s *schedulepb.State, members []*schedulepb.Figures) PlanInput {
	now := clusterView.Now()
	return PlanInput{
		Now: now, Policy: InForce(s, clusterView.Flags()), State: s, Members: members, Retention: clusterView.Retained(now),
		// Read the alarms after the schedule: if the schedule shows that a task has ended, the list no longer contains the alarms that the
		// task has lowered.
		Alarms: clusterView.Alarms(), PlainLog: clusterView.PlainLog(),
	}
}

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

// propose asks the planners for the steps of the open runs, and then for those that the policy requires. It starts one step that is not
// blocked; if there is none, it records why the steps are blocked. It returns all steps, or nil if it has changed the schedule.
func (c *Coordinator) propose(ctx context.Context, in PlanInput) []Proposal {
	var all []Proposal
	for _, run := range in.State.Runs {
		if run.State != schedulepb.Run_OPEN {
			continue
		}
		steps, over := c.planRun(ctx, in, run)
		if over {
			return nil
		}
		all = append(all, steps...)
		if c.beginFirst(ctx, in, c.backupWithin(in, run), 0, false) || c.beginFirst(ctx, in, steps, run.Id, false) {
			return nil
		}
	}
	// Let the planners take turns. Otherwise, a planner that always has a step would keep the later ones from ever starting a task. For
	// example, if the defragmentations of all members take longer than the minimum interval, the first member is due again at their end.
	var next []Proposal
	longestAgo := math.MaxInt
	for _, planner := range c.cfg.Planners {
		steps := planner.Plan(in)
		all = append(all, steps...)
		if at := startable(steps, false); at >= 0 {
			if last := c.lastTurn(in.State, planner.Kind, steps[at]); last < longestAgo {
				next, longestAgo = steps[at:at+1], last
			}
		}
	}
	if c.beginFirst(ctx, in, next, 0, false) || c.beginFirst(ctx, in, all, 0, true) {
		return nil
	}
	c.note(ctx, in, all)
	return all
}

// backupWithin returns the backup that is due, if a run has just defragmented a member. Runs go first otherwise, but
// this kind can take many intervals of the backups. During an alarm, the run may be the repair, so nothing delays it.
func (c *Coordinator) backupWithin(in PlanInput, run *schedulepb.Run) []Proposal {
	outcomes := in.State.Outcomes
	at := slices.IndexFunc(c.cfg.Planners, func(p NamedPlanner) bool { return p.Kind == schedulepb.Kind_BACKUP })
	if at < 0 || run.Kind != schedulepb.Kind_DEFRAG || len(in.Alarms) > 0 ||
		len(outcomes) == 0 || outcomes[len(outcomes)-1].Run != run.Id {
		return nil
	}
	return c.cfg.Planners[at].Plan(in)
}

// planRun returns the remaining steps of a run. If the run is complete or has failed, planRun ends it instead.
func (c *Coordinator) planRun(ctx context.Context, in PlanInput, run *schedulepb.Run) (steps []Proposal, ended bool) {
	at := slices.IndexFunc(c.cfg.Planners, func(p NamedPlanner) bool { return p.Kind == run.Kind })
	if at < 0 {
		c.endRun(ctx, run, schedulepb.Run_FAILED, fmt.Sprintf("the leader does not support %s", KindName(run.Kind)))
		return nil, true
	}
	in.Run = run
	steps = c.cfg.Planners[at].Plan(in)
	blocked := ""
	for _, p := range steps {
		if p.Fail != "" {
			c.endRun(ctx, run, schedulepb.Run_FAILED, p.Fail)
			return nil, true
		}
		blocked = cmp.Or(blocked, p.Blocked)
	}
	switch {
	case len(steps) == 0:
		c.endRun(ctx, run, schedulepb.Run_SUCCEEDED, "")
		return nil, true
	case run.Deadline != 0 && c.timeLeft(run) <= 0:
		message := "the run did not finish in time"
		if blocked != "" {
			message += ": " + blocked
		}
		c.endRun(ctx, run, schedulepb.Run_FAILED, message)
		return nil, true
	}
	return steps, false
}

// endRuns ends the runs that have nothing left to do. The coordinator calls it during the pause after a task: the next task must wait for
// the end of the pause, but a run can end at once.
func (c *Coordinator) endRuns(ctx context.Context, s *schedulepb.State) {
	if !slices.ContainsFunc(s.Runs, func(r *schedulepb.Run) bool { return r.State == schedulepb.Run_OPEN }) {
		return
	}
	in := Gather(ctx, c.cfg.ClusterView, c.cfg.Schedule)
	for _, run := range in.State.Runs {
		if run.State == schedulepb.Run_OPEN {
			c.planRun(ctx, in, run)
		}
	}
}

func (c *Coordinator) endRun(ctx context.Context, run *schedulepb.Run, s schedulepb.Run_State, message string) {
	c.put(ctx, &schedulepb.Command{Action: &schedulepb.Command_EndRun{EndRun: &schedulepb.EndRun{
		Run: run.Id, State: s, Message: message,
	}}})
}

// lastTurn returns when a planner last had its turn, as a position in the list of outcomes, or -1 for never. Each task of the planner's kind
// is a turn, and so is an earlier execution of the step that it proposes now.
//
// Recovery consists of tasks of several kinds. It first executes each of its steps once, because writes are refused in the meantime, and a
// backup may take hours. So only tasks since the alarms were raised count as its turns. Compactions do not count, because recovery repeats
// them between its other steps. Other planners come in between only when recovery repeats another step.
func (c *Coordinator) lastTurn(s *schedulepb.State, kind schedulepb.Kind, step Proposal) int {
	last := slices.Index(s.Outcomes, newestOutcome(s, kind))
	if kind != schedulepb.Kind_RECOVER || step.Kind != schedulepb.Kind_COMPACT {
		last = max(last, slices.Index(s.Outcomes, lastOutcome(s, step.Kind, step.Member)))
	}
	if kind == schedulepb.Kind_RECOVER && last >= 0 && s.Outcomes[last].Task < c.refused {
		return -1
	}
	return last
}

// startable returns the index of the first step that is not blocked and has the given value of Yields, or -1 if there is none.
func startable(steps []Proposal, yields bool) int {
	return slices.IndexFunc(steps, func(p Proposal) bool { return p.Blocked == "" && p.Yields == yields })
}

// beginFirst starts the first step that is not blocked and has the given value of Yields. It reports whether there was one.
func (c *Coordinator) beginFirst(ctx context.Context, in PlanInput, steps []Proposal, run uint64, yields bool) bool {
	at := startable(steps, yields)
	if at < 0 {
		return false
	}
	p := steps[at]
	c.put(ctx, &schedulepb.Command{Action: &schedulepb.Command_Begin{Begin: &schedulepb.Begin{
		Task:      &schedulepb.Task{Kind: p.Kind, Member: p.Member, Reason: p.Reason, Run: run, Parameters: p.Parameters},
		AfterTask: in.State.TaskSequence + 1,
	}}})
	return true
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
			isMember := func(f *schedulepb.Figures) bool { return f.Member == key.member }
			if key.member != 0 && !slices.ContainsFunc(in.Members, isMember) {
				delete(c.noted, key) // the member was removed, so nothing else will replace this entry
			}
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
	c.put(ctx, &schedulepb.Command{Action: &schedulepb.Command_Note{Note: &schedulepb.Note{Event: &schedulepb.Event{
		Type: kind, Kind: key.kind, Member: key.member, Reason: reason,
	}}}})
}

// put proposes a command, and reports whether it succeeded. Most callers need not know, because the next call of step
// sees in the schedule whether the command was applied.
func (c *Coordinator) put(ctx context.Context, command *schedulepb.Command) bool {
	command.Time = c.cfg.ClusterView.Now().UnixNano()
	_, err := c.cfg.Schedule.Propose(ctx, command)
	switch {
	case err == nil, ctx.Err() != nil, errors.Is(err, schedule.ErrBusy), errors.Is(err, schedule.ErrStale),
		errors.Is(err, schedule.ErrNotOpen), errors.Is(err, schedule.ErrPaused):
	default:
		c.cfg.Logger.Warn("failed to write a maintenance decision to the log; retrying", zap.Error(err))
	}
	return err == nil
}
