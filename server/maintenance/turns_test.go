package maintenance

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/state/schedule"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// fragmented is the view of the leader of three members whose files always consist mostly of free pages.
type fragmented struct {
	lonelyLeader
	policy *schedulepb.Policy
	alarms []*pb.AlarmMember
}

func (f fragmented) Figures(context.Context) []*schedulepb.Figures {
	var out []*schedulepb.Figures
	for id := range uint64(3) {
		out = append(out, &schedulepb.Figures{
			Member: id + 1, IsLeader: id == 0, File: 1000 << 20, InUse: 800 << 20, Quota: 1000 << 20, DiskFree: 1 << 40,
		})
	}
	return out
}
func (f fragmented) Members() []uint64         { return []uint64{1, 2, 3} }
func (f fragmented) Alarms() []*pb.AlarmMember { return f.alarms }
func (f fragmented) Flags() *schedulepb.Policy { return f.policy }

// The defragmentations of three members together take longer than the minimum interval, so one is always due. The same is true for a recovery
// that never frees enough space, and for backups that take longer than their interval. No kind may keep the others from starting.
func TestKindsTakeTurns(t *testing.T) {
	for name, alarms := range map[string][]*pb.AlarmMember{"defragmentation": nil, "recovery": {{MemberID: 1, Alarm: pb.AlarmType_NOSPACE}}} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				const takes = 30 * time.Minute // every task
				s := schedule.NewMemory(&schedulepb.State{})
				ended := map[schedulepb.Kind]time.Time{}
				longest := map[schedulepb.Kind]time.Duration{} // between two tasks of a kind
				work := WorkerFunc(func(ctx context.Context, task *schedulepb.Task, _ pace.ProgressFunc) (*schedulepb.Outcome, error) {
					if last, before := ended[task.Kind]; before {
						longest[task.Kind] = max(longest[task.Kind], time.Since(last))
					}
					if err := routine.Sleep(ctx, takes); err != nil {
						return nil, err
					}
					ended[task.Kind] = time.Now()
					now := strconv.FormatInt(time.Now().UnixNano(), 10)
					return &schedulepb.Outcome{Details: []*schedulepb.Parameter{{Name: DetailBackupAt, Value: now}, {Name: DetailFullAt, Value: now}}}, nil
				})
				workers := map[schedulepb.Kind]Worker{
					schedulepb.Kind_DEFRAG: work, schedulepb.Kind_CHECK: work, schedulepb.Kind_BACKUP: work,
				}
				a := NewAgent(AgentConfig{
					Incarnation: 5, Schedule: s, Workers: workers,
					Timing: DefaultTiming(time.Second), Logger: zap.NewNop(),
				})
				a.Start()
				c := StartCoordinator(CoordinatorConfig{
					ClusterView: fragmented{alarms: alarms, policy: &schedulepb.Policy{
						Defrag:    &schedulepb.DefragPolicy{Enabled: true, Rule: "free > 100MiB", MinInterval: int64(time.Hour)},
						Integrity: &schedulepb.IntegrityPolicy{Enabled: true, Interval: int64(time.Hour)},
						Backup:    &schedulepb.BackupPolicy{Enabled: true, Destination: "/backups", IncrementalInterval: int64(5 * time.Minute)},
						Recover:   &schedulepb.RecoverPolicy{AutoRecoverNospace: true},
					}},
					Schedule: s, Timing: DefaultTiming(time.Second), Logger: zap.NewNop(),
					Planners: []NamedPlanner{
						{Kind: schedulepb.Kind_RECOVER, Planner: RecoverPlanner{}}, {Kind: schedulepb.Kind_DEFRAG, Planner: DefragPlanner{}},
						{Kind: schedulepb.Kind_CHECK, Planner: CheckPlanner{}}, {Kind: schedulepb.Kind_BACKUP, Planner: BackupPlanner{}},
					},
				})
				time.Sleep(24 * time.Hour)
				c.Close()
				a.Close()
				for kind := range workers {
					if ended[kind].IsZero() || max(longest[kind], time.Since(ended[kind])) > 5*takes {
						t.Errorf("%s: last ended at %v, with up to %v between two tasks", KindName(kind), ended[kind], longest[kind])
					}
				}
			})
		})
	}
}

// refusing is the view of the leader of a cluster that refuses writes until RECOVER. The retention always allows another compaction.
type refusing struct {
	fragmented
	done *sync.Map // contains the defragmented members, and 0 after the end of the recovery
}

func (r refusing) Figures(ctx context.Context) []*schedulepb.Figures {
	out := r.fragmented.Figures(ctx)
	for _, f := range out {
		if _, done := r.done.Load(f.Member); done {
			f.File = f.InUse
		}
	}
	return out
}

func (r refusing) Alarms() []*pb.AlarmMember {
	if _, done := r.done.Load(uint64(0)); done {
		return nil
	}
	return r.alarms
}

func (refusing) Retained(now time.Time) Retained {
	return Retained{Configured: true, Revision: now.Unix()}
}

// While writes are refused, a backup or a comparison must not interrupt the recovery, even if each step was also executed long ago, and the
// last backup was even earlier.
func TestRecoveryIsNotInterrupted(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		before := &schedulepb.State{TaskSequence: 7}
		for i, o := range []*schedulepb.Outcome{
			{Kind: schedulepb.Kind_BACKUP, Member: 2}, {Kind: schedulepb.Kind_CHECK, Member: 1}, {Kind: schedulepb.Kind_COMPACT, Member: 1},
			{Kind: schedulepb.Kind_DEFRAG, Member: 2}, {Kind: schedulepb.Kind_DEFRAG, Member: 3}, {Kind: schedulepb.Kind_DEFRAG, Member: 1},
			{Kind: schedulepb.Kind_RECOVER, Member: 1},
		} {
			o.Task, o.Ended = uint64(i+1), time.Now().Add(-48*time.Hour).UnixNano()
			before.Outcomes = append(before.Outcomes, o)
		}
		s, done := schedule.NewMemory(before), &sync.Map{}
		var order []string
		work := WorkerFunc(func(ctx context.Context, task *schedulepb.Task, _ pace.ProgressFunc) (*schedulepb.Outcome, error) {
			order = append(order, fmt.Sprintf("%s m%d", KindName(task.Kind), task.Member))
			switch task.Kind {
			case schedulepb.Kind_DEFRAG:
				done.Store(task.Member, true)
			case schedulepb.Kind_RECOVER:
				done.Store(uint64(0), true)
			}
			return nil, routine.Sleep(ctx, 30*time.Minute)
		})
		a := NewAgent(AgentConfig{
			Incarnation: 5, Schedule: s, Timing: DefaultTiming(time.Second), Logger: zap.NewNop(), Workers: map[schedulepb.Kind]Worker{
				schedulepb.Kind_COMPACT: work, schedulepb.Kind_DEFRAG: work, schedulepb.Kind_RECOVER: work, schedulepb.Kind_CHECK: work,
				schedulepb.Kind_BACKUP: work,
			},
		})
		a.Start()
		c := StartCoordinator(CoordinatorConfig{
			ClusterView: refusing{done: done, fragmented: fragmented{
				alarms: []*pb.AlarmMember{{MemberID: 1, Alarm: pb.AlarmType_NOSPACE}},
				policy: &schedulepb.Policy{
					Integrity: &schedulepb.IntegrityPolicy{Enabled: true, Interval: int64(time.Hour)},
					Backup:    &schedulepb.BackupPolicy{Enabled: true, Destination: "/backups", IncrementalInterval: int64(time.Hour)},
					Recover:   &schedulepb.RecoverPolicy{AutoRecoverNospace: true},
				},
			}},
			Schedule: s, Timing: DefaultTiming(time.Second), Logger: zap.NewNop(),
			Planners: []NamedPlanner{
				{Kind: schedulepb.Kind_RECOVER, Planner: RecoverPlanner{}}, {Kind: schedulepb.Kind_CHECK, Planner: CheckPlanner{}},
				{Kind: schedulepb.Kind_BACKUP, Planner: BackupPlanner{}},
			},
		})
		time.Sleep(5 * time.Hour)
		c.Close()
		a.Close()
		want := "compact m1, defrag m2, compact m1, defrag m3, compact m1, defrag m1, compact m1, recover m1, backup m2, check m1"
		if got := strings.Join(order, ", "); !strings.HasPrefix(got, want) {
			t.Errorf("the tasks were %s, want %s", got, want)
		}
	})
}
