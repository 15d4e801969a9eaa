package maintenance

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// The parameters of REBUILD tasks.
const (
	// ParamFrom is the hexadecimal ID of the member to copy the database from. Without it, a member with the majority's history is
	// chosen.
	ParamFrom = "from"
	// If ParamDisarm is "true", the CORRUPT alarm of the rebuilt member is lowered once its history equals that of the majority.
	ParamDisarm = "disarm"
)

// CheckPlanner plans the comparison of all members' histories. The leader compares them once per interval of the policy, or on request.
type CheckPlanner struct{}

// Plan implements Planner.
func (CheckPlanner) Plan(in PlanInput) []Proposal {
	leader := leaderOf(in.Members)
	if leader == nil {
		if in.Run == nil || inRun(in.Run, schedulepb.Kind_CHECK) {
			return nil
		}
		return []Proposal{{Kind: schedulepb.Kind_CHECK, Reason: "on demand", Blocked: noLeader}} // without a step, the run would succeed
	}
	p := Proposal{Kind: schedulepb.Kind_CHECK, Member: leader.Member}
	if in.Run != nil {
		if inRun(in.Run, schedulepb.Kind_CHECK) {
			return nil
		}
		in.Run = &schedulepb.Run{Members: []uint64{leader.Member}, Outcomes: in.Run.Outcomes}
		if _, fail := runTargets(in, schedulepb.Kind_CHECK); fail != "" {
			return []Proposal{{Kind: schedulepb.Kind_CHECK, Fail: fail}}
		}
		p.Reason = "on demand"
		return []Proposal{p}
	}
	policy := in.Policy.GetIntegrity()
	if !policy.GetEnabled() || policy.Interval <= 0 || leaderIsAlone(in.Members) {
		return nil
	}
	last := newestOutcome(in.State, schedulepb.Kind_CHECK)
	// An operator who cancels a requested comparison does not want another one at once.
	done := last != nil && (last.Result == schedulepb.Outcome_DONE || last.Result == schedulepb.Outcome_CANCELLED && last.Run != 0)
	asking := slices.IndexFunc(in.Members, (*schedulepb.Figures).GetWantsComparison)
	wanted := asking >= 0 && last.GetResult() == schedulepb.Outcome_DONE
	if done && !wanted && in.Now.Sub(in.endedAt(last)) < in.interval(policy.Interval) {
		return nil
	}
	switch {
	case last == nil:
		p.Reason = "the members' histories have never been compared"
	case !done:
		p.Reason = fmt.Sprintf("the last comparison of the members' histories did not complete (%s)", ResultName(last.Result))
	case wanted:
		p.Reason = NameOf(in.Members[asking]) + " has started with data that it could not check by itself"
	case in.endedAt(last).IsZero():
		p.Reason = "the time of the last comparison of the members' histories lies in the future, because a clock is or was wrong"
	default:
		p.Reason = fmt.Sprintf("the members' histories were last compared at %s", time.Unix(0, last.Ended).UTC().Format(time.RFC3339))
	}
	p.Blocked = Gate(in)
	if i := slices.IndexFunc(in.Members, awaitsState); i >= 0 { // it could not be compared
		p.Blocked = NameOf(in.Members[i]) + " has no room for the leader's database"
	}
	if p.Blocked == "" {
		p.NextAt, p.Blocked = backOff(in, schedulepb.Kind_CHECK, leader.Member)
	}
	return []Proposal{p}
}

// Agreements returns the members that the comparisons have found equal in each part of the state.
func Agreements(s *schedulepb.State) []*schedulepb.Agreement {
	return newestOutcome(s, schedulepb.Kind_CHECK).GetAgreements()
}

// Outvoted returns a problem for each member that stays withdrawn after its CORRUPT alarm was disarmed.
func Outvoted(in PlanInput) (problems []string) {
	for _, f := range in.Members {
		if f.Corrupt && f.WantsComparison && !slices.Contains(in.corrupt(), f) {
			problems = append(problems, fmt.Sprintf("%s serves no keys, because it differs from the majority, and the "+
				"next check raises CORRUPT again: repair it with %s",
				NameOf(f), cmdline.Ctl("maintenance rebuild", cmdline.Member(f.Name, f.Member), "--disarm")))
		}
	}
	return problems
}

// RebuildPlanner plans the replacement of a member's database with an image from another member. It does so only on
// request; a member that rebuilds itself opens its own task.
type RebuildPlanner struct{}

// Plan implements Planner.
func (RebuildPlanner) Plan(in PlanInput) []Proposal {
	if in.Run == nil {
		return nil
	}
	refuse := func(why string) []Proposal { return []Proposal{{Kind: schedulepb.Kind_REBUILD, Fail: why}} }
	switch {
	case len(in.Run.Members) != 1:
		return refuse("name the one member to rebuild")
	case len(in.Members) == 1:
		return refuse("a cluster of one member has no other to rebuild it from: restore a backup with `upkeepctl restore`")
	}
	left, fail := runTargets(in, schedulepb.Kind_REBUILD)
	if fail != "" {
		return refuse(fail)
	}
	if len(left) == 0 {
		return nil
	}
	p := Proposal{Kind: schedulepb.Kind_REBUILD, Member: left[0].Member, Parameters: in.Run.Parameters, Reason: "on demand"}
	if slices.Contains(in.corrupt(), left[0]) {
		p.Reason = "on demand; it has raised CORRUPT"
	}
	in.Alarms = nil // CORRUPT does not block a rebuild, which repairs the members for which it was raised
	// A damaged member keeps voting, and its clients have left, so it need not wait for the others.
	if left[0].Damage == "" {
		p.Blocked = cmp.Or(Gate(in), lacksDisk(left[0]))
	}
	return []Proposal{p}
}
