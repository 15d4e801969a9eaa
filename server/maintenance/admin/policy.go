package admin

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/quota/room"
	"github.com/upkeep-kv/upkeep/server/config/policy"
	"github.com/upkeep-kv/upkeep/server/config/rule"
	"github.com/upkeep-kv/upkeep/server/maintenance"
)

// SetPolicy validates a maintenance policy and replicates it. If r has no policy, SetPolicy removes the current one, and the members' flags
// apply again.
func (s Service) SetPolicy(ctx context.Context, r *upkeeppb.SetPolicyRequest) (*upkeeppb.SetPolicyResponse, error) {
	// Catch up first, so that resp.Before contains the current policy.
	if err := s.Self.Node.LinearizableRead(ctx); err != nil {
		return nil, err
	}
	policy := s.withMembers(r.Policy)
	resp := &upkeeppb.SetPolicyResponse{Policy: maintenance.WithFlags(policy, s.Executor.View.Flags()), Source: "flags"}
	resp.Before, _ = s.policy()
	summary := "the flags apply again"
	var members []*schedulepb.Figures
	changesRoom := room.FlagsFor(resp.Before) != room.FlagsFor(resp.Policy)
	if r.Policy != nil || changesRoom {
		members = s.Executor.View.Figures(ctx)
	}
	if r.Policy != nil {
		err := s.checkVoters(r.Policy.Members)
		if err != nil {
			return nil, err
		}
		if maintenance.FollowsFlags(policy.Backup) &&
			!maintenance.FollowsFlags(s.Executor.Schedule.Now().Policy.GetBackup()) {
			return nil, bad("%s", s.Executor.Backups.CheckDestination("")) // only a restore may leave it to the flags
		}
		if resp.Trials, err = s.tryPolicy(resp.Policy, members); err != nil {
			return nil, err
		}
		if err := checkRoom(resp.Before, resp.Policy, members); err != nil {
			return nil, err
		}
		resp.Source, summary = "set", policySummary(resp.Policy)
	}
	command := &schedulepb.Command{Time: s.Executor.View.Now().UnixNano(), Action: &schedulepb.Command_SetPolicy{
		SetPolicy: &schedulepb.SetPolicy{Policy: policy, Summary: summary},
	}}
	_, err := s.Executor.Schedule.Propose(ctx, command)
	if err != nil {
		return resp, err
	}
	resp.Remarks = endedProtections(resp.Before, resp.Policy, r.Policy == nil)
	if changesRoom {
		in := maintenance.Input(s.Executor.View, s.Executor.Schedule.Now(), members)
		resp.Remarks = append(resp.Remarks, roomRemarks(resp.Before, in)...)
	}
	return resp, nil
}

// withMembers adds the part about members that the leader would add to a policy in the next moment.
func (s Service) withMembers(p *schedulepb.Policy) *schedulepb.Policy {
	if p.GetMembers() != nil {
		return p
	}
	members := s.Executor.FoundersPolicy()
	if members == nil {
		return p
	}
	complete := &schedulepb.Policy{Members: members}
	proto.Merge(complete, p)
	return complete
}

// checkVoters returns an error if a new policy changes the number of voters, although a StatefulSet determines it.
func (s Service) checkVoters(p *schedulepb.MembersPolicy) error {
	fixed, before := s.Executor.View.Flags().GetMembers(), s.Executor.Schedule.Now().Policy.GetMembers()
	if fixed == nil || p == nil || p.Voters == fixed.Voters || before != nil && p.Voters == before.Voters {
		return nil
	}
	return bad("each pod of the StatefulSet is a voter: change their number with `kubectl scale statefulset`")
}

func policySummary(p *schedulepb.Policy) string {
	summary := "defrag off"
	if d := p.GetDefrag(); d.GetEnabled() {
		summary = "defrag when " + d.Rule
		if d.Window != "" {
			summary += ", " + d.Window
		}
	}
	if b := p.GetBackup(); b.GetEnabled() {
		summary += "; backups to " + b.Destination
	}
	if i := p.GetIntegrity(); i.GetEnabled() && i.Interval > 0 {
		summary += "; integrity check every " + time.Duration(i.Interval).String()
	}
	if p.GetRecover().GetAutoRecoverNospace() {
		summary += "; recover from NOSPACE"
	}
	if room.SetsRetention(p) {
		summary += "; retention " + room.TimeText(time.Duration(p.GetRetention()))
	}
	if p.GetQuota() > 0 {
		summary += "; quota " + room.QuotaText(p.Quota)
	}
	if text := maintenance.MembersText(p.GetMembers()); text != "" {
		summary += "; " + text
	}
	return summary
}

// tryPolicy validates a policy. It returns, for each member, whether the defragmentation rule is currently true.
func (s Service) tryPolicy(p *schedulepb.Policy, members []*schedulepb.Figures) ([]*upkeeppb.RuleTrial, error) {
	if faults := policy.Check(p); len(faults) > 0 {
		return nil, bad("%s", faults[0].Policy)
	}
	if b := p.GetBackup(); b.GetEnabled() {
		if err := s.Executor.Backups.CheckDestination(b.Destination); err != nil {
			return nil, bad("%s", err)
		}
	}
	d := p.GetDefrag()
	condition, _ := rule.Parse(d.GetRule()) // cannot fail: the rule is valid, or empty if defragmentation is off
	var trials []*upkeeppb.RuleTrial
	for _, f := range members {
		trial := &upkeeppb.RuleTrial{Member: f.Member, Name: f.Name, Figures: f.Unhealthy}
		if f.Unhealthy == "" {
			trial.Matches = d.GetEnabled() && condition.Matches(maintenance.RuleFigures(f))
			trial.Figures = maintenance.FreeText(f)
		}
		trials = append(trials, trial)
	}
	return trials, nil
}
