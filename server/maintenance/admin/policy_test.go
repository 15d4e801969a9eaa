package admin

import (
	"testing"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/config/policy"
)

func TestRulesForEarlierReleases(t *testing.T) {
	members := []*schedulepb.Figures{{File: 1, Account: &schedulepb.Account{}}, {File: 1}}
	p := &schedulepb.DefragPolicy{Rule: policy.DefaultDefragRule}
	if err := suitRule(p, members[:1]); err != nil || p.Rule != policy.DefaultDefragRule {
		t.Errorf("without an earlier release: %q, %v", p.Rule, err)
	}
	if err := suitRule(p, members); err != nil || p.Rule != "free > 100MiB && fragmented > 45%" {
		t.Errorf("with an earlier release: %q, %v", p.Rule, err)
	}
	if suitRule(&schedulepb.DefragPolicy{Rule: "gain > 1GiB"}, members) == nil {
		t.Error("a rule was accepted that one member cannot read")
	}
}
