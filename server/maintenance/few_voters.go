package maintenance

import (
	"fmt"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// safeVoters is the smallest number of voters that continues when one of them is lost.
const safeVoters = 3

// FewVoters returns a warning with a remedy if the policy wants so few voters that the cluster tolerates no loss, although enough members run.
// Otherwise, it returns "". This happens when all machines are started with the address of the first one in --join. flags is the policy from
// the flags of this member.
func FewVoters(in PlanInput, flags *schedulepb.Policy) string {
	policy := in.Policy.GetMembers()
	if policy.GetVoters() <= 0 || policy.Voters >= safeVoters || flags.GetMembers() != nil { // in a StatefulSet, the replicas decide
		return ""
	}
	usable := 0
	for _, f := range in.Members {
		if Answers(f) && (!f.IsLearner || f.Joined || policy.All) {
			usable++
		}
	}
	if usable < safeVoters {
		return ""
	}
	return fmt.Sprintf("%d members run, but the policy wants only %s, so the loss of one machine can stop "+
		"the cluster: run %s", usable, votersText(int(policy.Voters)),
		cmdline.Ctl("maintenance policy set --voters", fmt.Sprint(safeVoters)))
}

// logFewVoters logs the warning of FewVoters when it appears or changes.
func (c *Coordinator) logFewVoters(in PlanInput) {
	warning := FewVoters(in, c.cfg.ClusterView.Flags())
	if warning != "" && warning != c.fewVoters {
		c.cfg.Logger.Warn("the cluster has too few voters to tolerate a loss", zap.String("problem", warning))
	}
	c.fewVoters = warning
}
