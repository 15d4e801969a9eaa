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
		absent := &schedulepb.Figures{FullDisk: &schedulepb.FullDisk{Free: 100 << 20, Needed: 182 << 20, ForState: true}}
		if got := diskProblem(absent, []*schedulepb.Figures{absent, leader}); !strings.Contains(got, want) {
			t.Errorf("holes: %t: %s", makesHoles, got)
		}
	}
}
