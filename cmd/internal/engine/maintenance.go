package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/server/maintenance"
)

var alarmTypes = map[string]pb.AlarmType{"nospace": pb.AlarmType_NOSPACE, "corrupt": pb.AlarmType_CORRUPT}

func (c *Cluster) alarm(ctx context.Context, command verbs.Command) (string, error) {
	about, err := c.leader(ctx)
	if err == nil && command.Member != 0 {
		if about, err = c.member(command.Member); err == nil {
			err = c.mustRun(about)
		}
	}
	if err != nil {
		return "", err
	}
	v, err := c.answer(ctx, about)
	if err != nil {
		return "", err
	}
	kind := alarmTypes[command.What]
	_, err = pb.NewMaintenanceClient(c.client().ActiveConnection()).Alarm(ctx, &pb.AlarmRequest{
		Action: pb.AlarmRequest_ACTIVATE, MemberID: v.ID, Alarm: kind,
	})
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("alarm %v of %s is raised", kind, about.name), c.settle(ctx)
}

func (c *Cluster) disarm(ctx context.Context, _ verbs.Command) (string, error) {
	if _, err := c.client().AlarmDisarm(ctx, &clientv3.AlarmMember{}); err != nil {
		return "", err
	}
	return "no alarm is raised", c.settle(ctx)
}

func (c *Cluster) compact(ctx context.Context, command verbs.Command) (string, error) {
	leader, err := c.leader(ctx)
	if err != nil {
		return "", err
	}
	v, err := c.answer(ctx, leader)
	if err != nil {
		return "", err
	}
	current := v.Revision
	revision := cmp.Or(command.Revision, current)
	if revision > current {
		return "", verbs.Conflict("revision %d is in the future; the current one is %d", revision, current)
	}
	if _, err := c.client().Compact(ctx, revision, clientv3.WithCompactPhysical()); err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
		return "", err
	}
	return fmt.Sprintf("the history before revision %d was compacted", revision), c.settle(ctx)
}

// defrag defragments the members that a command names, unless check returns an error for them.
func (c *Cluster) defrag(ctx context.Context, command verbs.Command, check func([]*member) error) (string, error) {
	members := slices.DeleteFunc(c.running(), func(m *member) bool { return m.view(ctx).Learner }) // a learner refuses the call
	if command.Member != 0 {
		m, err := c.member(command.Member)
		if err == nil {
			err = c.mustRun(m)
		}
		if err != nil {
			return "", err
		}
		members = []*member{m}
	}
	if len(members) == 0 {
		return "", verbs.Conflict("every member is stopped or paused; start or resume one first")
	}
	if err := check(members); err != nil {
		return "", err
	}
	var names []string
	for _, m := range members {
		if err := c.defragment(ctx, m, command.By); err != nil {
			return "", err
		}
		names = append(names, m.name)
	}
	if command.By > 0 {
		return fmt.Sprintf("a defragmentation blocks %s for %v", strings.Join(names, ", "), command.By), nil
	}
	return "defragmented " + strings.Join(names, ", "), nil
}

// canSchedule returns an error if one of the members cannot reach a majority, and is not like etcd. It would try for a minute to schedule its
// defragmentation.
func (c *Cluster) canSchedule(ctx context.Context, members []*member) error {
	for _, m := range members {
		err := c.majority(ctx)
		if err == nil && c.cutOff(m) {
			err = verbs.Conflict("%s is cut off; join it first", m.name)
		}
		if err != nil && !c.likeEtcd(ctx, m.Client()) {
			return err
		}
	}
	return nil
}

// compactionStep is the time that a compaction like etcd's gets whenever a client asks for the sizes.
const compactionStep = 100 * time.Millisecond

// showSizes commits the latest writes of a virtual member, so that its sizes include them. A member does that within 100 ms by itself, but
// they may never pass if the clock is frozen.
//
// Each commit leaves some unused pages. Like etcd, the members must reach their quotas at about the same time,
// whichever of them a client asks. So in that mode, all of them commit.
func (c *Cluster) showSizes(ctx context.Context, name string) {
	if !c.leases.frozen() || c.bubble.Held() {
		return
	}
	for _, m := range c.running() {
		if s := m.machine.Server(); s != nil && (m.name == name || c.settings.LikeEtcd) {
			// A commit takes no virtual time, unless the disk has a fault.
			ctx, cancel := context.WithTimeout(ctx, time.Microsecond)
			_ = s.Commit(ctx) // after an error, the sizes are those of the last commit
			cancel()
			if m.name == name && c.settings.LikeEtcd && maintenance.Compacting(s.Figures()) {
				c.bubble.Walk(compactionStep) // the client may be waiting for the free pages
			}
		}
	}
}
