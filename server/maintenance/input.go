package maintenance

import (
	"cmp"
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// Gather collects the figures of all members and returns the input for planners.
func Gather(ctx context.Context, clusterView ClusterView, replicated Schedule) PlanInput {
	members := clusterView.Figures(ctx)
	return Input(clusterView, replicated.Now(), members)
}

// Input returns the input for planners from a schedule and from figures that were collected earlier.
func Input(clusterView ClusterView, s *schedulepb.State, members []*schedulepb.Figures) PlanInput {
	now := clusterView.Now()
	return PlanInput{
		Now: now, Policy: InForce(s, clusterView.Flags()), State: s, Members: members,
		Retention: stillDue(clusterView.Retained(now), members),
		// Read the alarms after the schedule: if the schedule shows that a task has ended, the list no longer contains the alarms that the
		// task has lowered.
		Alarms: clusterView.Alarms(), PlainLog: clusterView.PlainLog(),
	}
}

// stillDue returns r without its revision, if the leader's figures show this compaction. The store must not decide
// this: after a compaction since the figures, the planners would see a full file, and nothing left to compact.
func stillDue(r Retained, members []*schedulepb.Figures) Retained {
	if r.Revision <= leaderOf(members).GetCompactRevision() {
		r.Revision = 0
	}
	return r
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
		Retention: fromOperators.Retention, Quota: fromOperators.Quota, // room.Settings combines them with the flags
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
