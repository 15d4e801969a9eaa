package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	etcdpb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

func alarm(ctx context.Context, f *fleet.Fleet, command verbs.Command) (string, error) {
	about, err := f.Leader(ctx)
	if err == nil && command.Member != 0 {
		about, err = runningMember(f, command.Member)
	}
	if err != nil {
		return "", err
	}
	kind := etcdpb.AlarmType(etcdpb.AlarmType_value[strings.ToUpper(command.What)])
	return fmt.Sprintf("alarm %v of %s is raised", kind, about.Name), f.Operator().RaiseAlarm(ctx, about, kind)
}

func disarm(ctx context.Context, f *fleet.Fleet, _ verbs.Command) (string, error) {
	cleared, err := f.ClientBesides(nil).AlarmDisarm(ctx, &clientv3.AlarmMember{})
	if err != nil {
		return "", err
	}
	return disarmedText(cleared.Alarms), f.Operator().Settle(ctx)
}

// disarmedText names each kind of alarm once, however many members had raised it.
func disarmedText(alarms []*etcdpb.AlarmMember) string {
	if len(alarms) == 0 {
		return "no alarm is raised, so there is nothing to disarm"
	}
	var kinds []string
	for _, a := range alarms {
		kinds = append(kinds, fmt.Sprintf("the %v alarm", a.Alarm))
	}
	slices.Sort(kinds)
	return "disarmed " + strings.Join(slices.Compact(kinds), " and ")
}

func compact(ctx context.Context, f *fleet.Fleet, command verbs.Command) (string, error) {
	leader, err := f.Leader(ctx)
	if err != nil {
		return "", err
	}
	v, err := f.Operator().Ask(ctx, leader)
	if err != nil {
		return "", err
	}
	current := v.Revision
	revision := cmp.Or(command.Revision, current)
	if revision > current {
		return "", verbs.Conflict("revision %d is in the future; the current one is %d", revision, current)
	}
	if err := f.Operator().Compact(ctx, revision); err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
		return "", err
	}
	showFreedSpace(ctx, f, revision)
	return fmt.Sprintf("the history before revision %d was compacted", revision), nil
}

// showFreedSpace repeats a compaction on each member that behaves like etcd, because only the commit of a physical one
// shows the freed space. Real etcd may need two, if it is slow to close its read transaction.
func showFreedSpace(ctx context.Context, f *fleet.Fleet, revision int64) {
	for _, m := range f.Connected() {
		if m.Blocked() || !f.LikeEtcd(ctx, m) || m.View(ctx).Learner {
			continue
		}
		for range 2 {
			_, _ = m.Client().Compact(ctx, revision, clientv3.WithCompactPhysical()) // returns ErrCompacted
		}
	}
}

// defrag defragments the members that a command names, unless check returns an error for one of them.
func defrag(c *Cluster, ctx context.Context, command verbs.Command, check func(*fleet.Member) error) (string, error) {
	// A learner refuses the call.
	members := slices.DeleteFunc(c.fleet.Running(), func(m *fleet.Member) bool { return m.View(ctx).Learner })
	if command.Member != 0 {
		m, err := runningMember(c.fleet, command.Member)
		if err != nil {
			return "", err
		}
		members = []*fleet.Member{m}
	}
	if len(members) == 0 {
		return "", verbs.Conflict("every member is stopped or paused; start or resume one first")
	}
	for _, m := range members {
		if err := check(m); err != nil {
			return "", err
		}
	}
	var names []string
	for _, m := range members {
		if err := m.Block(ctx, command.By); err != nil {
			return "", err
		}
		if command.By > 0 && !c.settings.LikeEtcd { // a process has ignored the length
			c.path.Faults.Block(m.Name, m.BlockedUntil())
		}
		names = append(names, m.Name)
	}
	if command.By > 0 {
		return fmt.Sprintf("a defragmentation blocks %s for %v", strings.Join(names, ", "), command.By), nil
	}
	return "defragmented " + strings.Join(names, ", "), nil
}
