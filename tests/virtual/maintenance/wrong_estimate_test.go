package maintenance

import (
	"strconv"
	"strings"
	"testing"
	"time"

	etcdpb "go.etcd.io/etcd/api/v3/etcdserverpb"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestRecoveryFailsAfterUselessCopy gives the planner the outcomes of real defragmentations. Their sizes differ by a
// few pages, although the keys do not change.
func TestRecoveryFailsAfterUselessCopy(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), cluster.LogSegments(1<<20))
		m := c.Leader()
		for i := range 25 {
			if err := putMany(t, m, strconv.Itoa(i), 100, 1330); err != nil {
				t.Fatal(err)
			}
		}
		m.RaiseAlarm(etcdpb.AlarmType_NOSPACE)
		c.RunMaintenance(&upkeeppb.RunRequest{Kind: schedulepb.Kind_DEFRAG}) // packs the file
		for range 5 {
			c.RunMaintenance(&upkeeppb.RunRequest{Kind: schedulepb.Kind_DEFRAG})
			step := planWithWrongEstimate(m)
			if !strings.Contains(step.Fail, "policy set --quota ") {
				t.Fatalf("the next step is %+v, want the advice to raise the quota", step)
			}
		}
	})
}

// planWithWrongEstimate returns the next step of a recovery. It pretends that the member's file has 95 % of the quota,
// and that the estimate for a copy is 85 %.
func planWithWrongEstimate(m *cluster.Member) maintenance.Proposal {
	status := m.Status()
	quota := status.DbSize * 100 / 95
	packed := quota * 85 / 100
	f := &schedulepb.Figures{
		Member: status.Header.MemberId, IsLeader: true, NoSpace: true,
		File: status.DbSize, InUse: status.DbSizeInUse, Quota: quota, DiskFree: 1 << 40,
		Revision: status.Header.Revision, CompactRevision: m.Server().CompactRevision(),
		Account:  &schedulepb.Account{Data: m.Server().Figures().Account.Data, Packed: packed},
		Settings: m.Server().Figures().Settings,
	}
	f.Settings.FlagQuota = quota
	f.Account.PackedRetained, f.Account.PackedData = packed, packed
	return maintenance.RecoverPlanner{}.Plan(maintenance.PlanInput{
		Now: time.Now(), State: m.Maintenance(), Policy: &schedulepb.Policy{}, Members: []*schedulepb.Figures{f},
		Run:    &schedulepb.Run{Kind: schedulepb.Kind_RECOVER},
		Alarms: []*pb.AlarmMember{{MemberID: f.Member, Alarm: pb.AlarmType_NOSPACE}},
	})[0]
}
