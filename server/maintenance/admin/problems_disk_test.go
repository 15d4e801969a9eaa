package admin

import (
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// A member lacks the space for the leader's file. The status advises a defragmentation only if that can start.
func TestAdviceToShrinkTheLeader(t *testing.T) {
	for makesHoles, want := range map[bool]string{true: "maintenance run defrag", false: "on the disk of the leader"} {
		leader := &schedulepb.Figures{
			IsLeader: true, File: 180 << 20, DiskFree: 20 << 20, Account: &schedulepb.Account{Packed: 30 << 20},
			DiskNeeds: &schedulepb.DiskNeeds{Reusable: 150 << 20, MakesHoles: makesHoles},
		}
		absent := &schedulepb.Figures{
			FullDisk: &schedulepb.FullDisk{Free: 100 << 20, Needed: 182 << 20, ForState: true},
		}
		if got := diskProblem(absent, []*schedulepb.Figures{absent, leader}); !strings.Contains(got, want) {
			t.Errorf("holes: %t: %s", makesHoles, got)
		}
	}
}

// A member has filled its disk while the others continued, and cannot commit. The status names a step that needs no
// more space, and not the advice that the member derives from its old content.
func TestAdviceForAStuckMember(t *testing.T) {
	for want, account := range map[string]*schedulepb.Account{
		"replace the member": {Packed: 200 << 20},
		"compaction 9":       {Packed: 300 << 20, PackedLater: 200 << 20},
		"delete keys":        {Packed: 300 << 20, PackedLater: 300 << 20},
	} {
		stuck := &schedulepb.Figures{
			File: 250 << 20, FullDisk: &schedulepb.FullDisk{Needed: 50 << 20}, CommitStalledFor: 1, Forecast: "old",
		}
		members := []*schedulepb.Figures{stuck, {IsLeader: true, Revision: 9, Account: account}}
		if got := diskProblem(stuck, members); !strings.Contains(got, want) {
			t.Errorf("%q is missing in: %s", want, got)
		}
		if got := forecast(members); got != "" {
			t.Errorf("the forecast is %q", got)
		}
	}
}
