package maintenance

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/cluster/health"
)

// The parameters of MEMBERS tasks: the hexadecimal IDs of the member to remove, and of the learner that becomes a voter. A task with both
// replaces one by the other.
const (
	ParamRemove  = "remove"
	ParamPromote = "promote"
)

const (
	// defaultReplaceAfter is how long a voter must have been unreachable before it is replaced.
	defaultReplaceAfter = 10 * time.Minute
	// manualLearnerAfter is how long a learner that was not started with --join must have been unreachable before it is removed. It is long
	// because somebody must add such a learner again by hand.
	manualLearnerAfter = 24 * time.Hour
	// stableAfter is how long the leader must have been connected to a learner before the learner is promoted. It is short, because a cluster
	// that lacks a voter is at risk, too.
	stableAfter = 5 * time.Second
	// stableAgainAfter replaces stableAfter for a learner whose connection has been interrupted before. Such a learner may be crashing again and
	// again, and the majority must not come to depend on it.
	stableAgainAfter = time.Minute
)

// ReplaceAfter returns how long a voter must have been unreachable before it is replaced.
func ReplaceAfter(p *schedulepb.MembersPolicy) time.Duration {
	return cmp.Or(time.Duration(p.GetReplaceAfter()), defaultReplaceAfter)
}

// MembersText describes a policy for members in one line, or returns "" if the cluster does not change its members by itself.
func MembersText(p *schedulepb.MembersPolicy) string {
	if p.GetVoters() <= 0 {
		return ""
	}
	return fmt.Sprintf("keep %s, and replace lost ones after %s", votersText(int(p.Voters)), spanText(ReplaceAfter(p)))
}

// MembersPlanner plans changes of the membership, so that the wanted number of voters runs:
//
//	fewer voters than wanted     a learner that has caught up and is stable (a standby) becomes a voter
//	a voter is lost              a standby replaces it
//	more voters than wanted      the lost ones are removed, then others, and the leader last
//	a learner is lost            it is removed, so that it does not count towards --max-learners
//
// It changes only members for which the policy allows this; see caresFor. Each step requires that the voters that answer are a majority
// before and after it.
//
// A member counts as lost after it has been unreachable for some time. No clock reading is compared for this. Instead, each member measures
// how long it has not reached the others, so the time continues when the leader changes; see silence.
type MembersPlanner struct{}

// Plan implements Planner.
func (MembersPlanner) Plan(in PlanInput) []Proposal {
	if in.Run != nil {
		return []Proposal{{Kind: schedulepb.Kind_MEMBERS, Fail: "members are not changed on demand, but as the policy says: change it with " +
			cmdline.Ctl("maintenance policy set --voters N") + ", or change the members with " + cmdline.Ctl("member")}}
	}
	policy, leader := in.Policy.GetMembers(), leaderOf(in.Members)
	if policy.GetVoters() <= 0 || leader == nil || in.PlainLog {
		return nil
	}
	plan := memberSteps{in: in, leader: leader, wanted: int(policy.Voters), after: ReplaceAfter(policy)}
	for _, f := range in.Members {
		if f.IsLearner {
			continue
		}
		plan.voters = append(plan.voters, f)
		if TakesPart(f) {
			plan.answering++
		}
	}
	for _, f := range byName(in.Members) {
		if f.IsLearner && plan.caresFor(f) && fit(f) {
			plan.standbys = append(plan.standbys, f)
		}
	}
	slices.SortStableFunc(plan.standbys, func(a, b *schedulepb.Figures) int { return cmp.Compare(plan.untilStable(a), plan.untilStable(b)) })
	plan.grow()
	plan.replace()
	plan.shrink()
	plan.tidy()
	return plan.steps
}

// memberSteps builds the steps of a plan.
type memberSteps struct {
	in        PlanInput
	leader    *schedulepb.Figures
	wanted    int           // the wanted number of voters
	after     time.Duration // how long a voter must have been unreachable before it is replaced
	voters    []*schedulepb.Figures
	answering int                   // the number of voters that answer and can write
	standbys  []*schedulepb.Figures // the learners that have caught up and are not part of a step yet; stable ones first
	steps     []Proposal
}

// Answers reports whether a member answers calls. If it does, it may still lag.
func Answers(f *schedulepb.Figures) bool {
	return health.Of(f) != health.Unreachable && !f.NotStarted
}

// TakesPart reports whether a member answers, and its log does not hang. Only such voters count towards a majority.
func TakesPart(f *schedulepb.Figures) bool {
	return Answers(f) && health.Of(f) != health.WALStalled
}

// caresFor reports whether the policy allows the cluster to promote and remove a member. Other members belong to the operators who added
// them.
func (m *memberSteps) caresFor(f *schedulepb.Figures) bool {
	return f.Joined || m.in.Policy.Members.All
}

// silence returns how long no member has reached f. If f answers, it returns how long its log has hung.
//
// A member that has restarted knows only about the time since then, so the longest time counts. But if a member has reached f more recently
// than the others, its time counts.
func silence(members []*schedulepb.Figures, f *schedulepb.Figures) time.Duration {
	if Answers(f) {
		return time.Duration(f.LogStalledFor)
	}
	longest, heard := int64(0), int64(math.MaxInt64)
	for _, other := range members {
		for _, c := range other.Contacts {
			if c.Member != f.Member {
				continue
			}
			longest = max(longest, c.Silent)
			if c.Heard {
				heard = min(heard, c.Silent)
			}
		}
	}
	return time.Duration(min(longest, heard))
}

// untilStable returns how much longer the leader must stay connected to a learner before the learner may be promoted, or 0.
func (m *memberSteps) untilStable(learner *schedulepb.Figures) time.Duration {
	for _, c := range m.leader.Contacts {
		if c.Member != learner.Member {
			continue
		}
		needed := stableAfter
		if c.Interrupted {
			needed = min(stableAgainAfter, m.after)
		}
		return max(0, needed-time.Duration(c.Connected))
	}
	return 0
}

// nextStandby returns a standby for the next step, or nil if there is none.
func (m *memberSteps) nextStandby() *schedulepb.Figures {
	if len(m.standbys) == 0 {
		return nil
	}
	next := m.standbys[0]
	m.standbys = m.standbys[1:]
	return next
}

// byName returns the members sorted by their names. Their IDs have no order that people understand.
func byName(members []*schedulepb.Figures) []*schedulepb.Figures {
	return slices.SortedStableFunc(slices.Values(members), func(a, b *schedulepb.Figures) int { return strings.Compare(a.Name, b.Name) })
}

// step adds a step, unless it is blocked by a condition that applies to all steps. f is the member that the step is about. The leader
// executes the step, so the task names the leader.
func (m *memberSteps) step(f, remove, promote *schedulepb.Figures, reason string) {
	if promote != nil {
		if left := m.untilStable(promote); left > 0 {
			m.wait(f, reason, fmt.Sprintf("the learner %s has not been connected for long enough", NameOf(promote)), left)
			return
		}
	}
	p := Proposal{Kind: schedulepb.Kind_MEMBERS, Member: f.Member, Reason: reason}
	if p.Blocked = m.gate(remove, promote); p.Blocked == "" {
		p.NextAt, p.Blocked = backOff(m.in, schedulepb.Kind_MEMBERS, m.leader.Member)
	}
	if p.Blocked == "" {
		p.Member = m.leader.Member
	}
	add := func(name string, f *schedulepb.Figures) {
		if f != nil {
			p.Parameters = append(p.Parameters, &schedulepb.Parameter{Name: name, Value: strconv.FormatUint(f.Member, 16)})
		}
	}
	add(ParamRemove, remove)
	add(ParamPromote, promote)
	m.steps = append(m.steps, p)
}

// wait adds a step that cannot start yet. left is the remaining time, or 0 if it is unknown.
func (m *memberSteps) wait(f *schedulepb.Figures, reason, blocked string, left time.Duration) {
	p := Proposal{Kind: schedulepb.Kind_MEMBERS, Member: f.GetMember(), Reason: reason, Blocked: blocked}
	if left > 0 {
		p.NextAt = m.in.Now.Add(left)
	}
	m.steps = append(m.steps, p)
}

// gate returns the reason why a step cannot start now, or "" if it can. Unlike other maintenance, it may start while members do not answer.
func (m *memberSteps) gate(remove, promote *schedulepb.Figures) string {
	if len(m.in.raised(pb.AlarmType_CORRUPT)) > 0 {
		return "CORRUPT is raised, so it is uncertain which members have the right data"
	}
	for _, f := range m.in.Members {
		if f.Busy != "" {
			return fmt.Sprintf("%s is busy: %s", NameOf(f), f.Busy)
		}
	}
	// The removal comes first, so there must be a majority before it, after it, and after the promotion.
	voters, answering := len(m.voters), m.answering
	enough := answering > voters/2
	if remove != nil && !remove.IsLearner {
		voters--
		if TakesPart(remove) {
			answering--
		}
		enough = enough && answering > voters/2
	}
	if promote != nil {
		// While a voter does not answer, the others must not come to depend on a further one.
		if remove != nil || answering == voters {
			answering++
		}
		voters++
		enough = enough && answering > voters/2
	}
	if !enough {
		return "too few voters answer"
	}
	return ""
}

// missing returns the voters that do not answer and can be replaced. The one that has been silent for the longest time comes first, because
// there may be only one standby.
func (m *memberSteps) missing() []*schedulepb.Figures {
	missing := slices.DeleteFunc(byName(m.voters), func(f *schedulepb.Figures) bool { return !m.caresFor(f) || silence(m.in.Members, f) == 0 })
	slices.SortStableFunc(missing, func(a, b *schedulepb.Figures) int {
		return cmp.Compare(silence(m.in.Members, b), silence(m.in.Members, a))
	})
	return missing
}

// grow plans the promotion of a standby while there are fewer voters than wanted. If a voter is lost, the standby replaces it instead.
func (m *memberSteps) grow() {
	missing := m.missing()
	replaces := len(missing) > 0 && len(m.standbys) > 0 && silence(m.in.Members, missing[0]) >= m.after
	if len(m.voters) >= m.wanted || replaces {
		return
	}
	reason := m.countText()
	if standby := m.nextStandby(); standby != nil {
		m.step(standby, nil, standby, fmt.Sprintf("%s: %s becomes a voter", reason, NameOf(standby)))
		return
	}
	m.wait(nil, reason, m.noStandby(), 0)
}

// countText says how many voters there are, and how many are wanted.
func (m *memberSteps) countText() string {
	return fmt.Sprintf("the cluster has %s, and the policy wants %d", votersText(len(m.voters)), m.wanted)
}

// noStandby returns the reason why there is no standby, and what an operator can do about it.
func (m *memberSteps) noStandby() string {
	for _, f := range byName(m.in.Members) {
		if f.IsLearner && m.caresFor(f) && health.Of(f) != health.Unreachable {
			return fmt.Sprintf("the learner %s is not ready", NameOf(f))
		}
	}
	if m.in.Policy.Members.All {
		return "there is no standby: add a member with " + cmdline.Ctl("member add --learner")
	}
	return "there is no standby: start another member with --join"
}

// replace plans what happens to the voters that do not answer. If there is no standby, they are removed only while there are more voters than
// wanted. Otherwise, a removal would gain nothing, and the voter could not return.
func (m *memberSteps) replace() {
	for _, f := range m.missing() {
		silent := silence(m.in.Members, f)
		if len(m.voters) < m.wanted && (len(m.standbys) == 0 || silent < m.after) {
			continue // grow comes first
		}
		reason := lostText(f, silent)
		if f.NotStarted {
			reason = fmt.Sprintf("%s was added %s ago and has not been started", NameOf(f), spanText(silent))
		}
		var standby *schedulepb.Figures
		then := "it is removed"
		if len(m.voters) <= m.wanted {
			if standby = m.nextStandby(); standby == nil {
				m.wait(f, reason, m.noStandby(), 0)
				continue
			}
			then = NameOf(standby) + " replaces it"
		}
		if left := m.after - silent; left > 0 {
			m.wait(f, fmt.Sprintf("%s; %s in %s", reason, then, spanText(left)), NameOf(f)+" may still return", left)
			continue
		}
		m.step(f, f, standby, reason+"; "+then)
	}
}

// shrink plans the removal of a voter while more voters than wanted answer. The leader is removed last, after it has transferred leadership.
func (m *memberSteps) shrink() {
	if len(m.voters) <= m.wanted || m.answering < len(m.voters) {
		return
	}
	var surplus *schedulepb.Figures
	for _, f := range byName(m.voters) {
		if f.Unhealthy != "" {
			return
		}
		if m.caresFor(f) && (surplus == nil || surplus.IsLeader || !f.IsLeader) {
			surplus = f
		}
	}
	if surplus == nil {
		return
	}
	reason := m.countText()
	if left := m.after - time.Duration(m.leader.VotersKnown); left > 0 {
		m.wait(surplus, fmt.Sprintf("%s; %s is removed in %s", reason, NameOf(surplus), spanText(left)),
			"a voter was added recently, and an operator may be about to remove another one", left)
		return
	}
	if surplus.IsLeader {
		m.moveLeader(reason)
		return
	}
	m.step(surplus, surplus, nil, fmt.Sprintf("%s: %s is removed", reason, NameOf(surplus)))
}

// moveLeader plans a transfer of leadership, after which the next leader removes this one.
func (m *memberSteps) moveLeader(reason string) {
	for _, f := range byName(m.voters) {
		if f.IsLeader {
			continue
		}
		p := Proposal{
			Kind: schedulepb.Kind_MOVE_LEADER, Member: m.leader.Member,
			Reason:     fmt.Sprintf("%s: leadership is transferred to %s before %s is removed", reason, NameOf(f), NameOf(m.leader)),
			Parameters: []*schedulepb.Parameter{{Name: ParamTarget, Value: strconv.FormatUint(f.Member, 16)}},
		}
		if p.Blocked = m.gate(nil, nil); p.Blocked == "" {
			p.NextAt, p.Blocked = backOff(m.in, schedulepb.Kind_MOVE_LEADER, m.leader.Member)
		}
		m.steps = append(m.steps, p)
		return
	}
}

// tidy plans the removal of learners that do not answer, or that were added but never started.
func (m *memberSteps) tidy() {
	for _, f := range byName(m.in.Members) {
		silent := silence(m.in.Members, f)
		if !f.IsLearner || silent == 0 || !m.caresFor(f) {
			continue
		}
		after := m.after
		if !f.Joined {
			after = max(after, manualLearnerAfter)
		}
		if silent >= after {
			m.step(f, f, nil, fmt.Sprintf("the learner %s, and is removed", lostText(f, silent)))
		}
	}
}

// lostText says why a member counts as lost, given the result of silence.
func lostText(f *schedulepb.Figures, silent time.Duration) string {
	if Answers(f) {
		return fmt.Sprintf("%s has been unable to write for %s", NameOf(f), spanText(silent))
	}
	return fmt.Sprintf("%s has not answered for %s", NameOf(f), spanText(silent))
}

func votersText(n int) string { return counted(int64(n), "voter") }

func counted(n int64, unit string) string {
	if n == 1 {
		return "1 " + unit
	}
	return fmt.Sprintf("%d %ss", n, unit)
}

// spanText returns a duration in words, such as "4 minutes". It rounds down to the unit.
func spanText(d time.Duration) string {
	switch {
	case d >= 48*time.Hour:
		return counted(int64(d/(24*time.Hour)), "day")
	case d >= 2*time.Hour:
		return counted(int64(d/time.Hour), "hour")
	case d >= time.Minute:
		return counted(int64(d/time.Minute), "minute")
	}
	return counted(int64(d/time.Second), "second")
}
