package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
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
	kind := alarmTypes[command.What]
	_, err = pb.NewMaintenanceClient(c.client().ActiveConnection()).Alarm(ctx, &pb.AlarmRequest{
		Action: pb.AlarmRequest_ACTIVATE, MemberID: about.glance(ctx).ID, Alarm: kind,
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

func (c *Cluster) compact(ctx context.Context, _ verbs.Command) (string, error) {
	leader, err := c.leader(ctx)
	if err != nil {
		return "", err
	}
	revision := leader.glance(ctx).Revision
	if _, err := c.client().Compact(ctx, revision, clientv3.WithCompactPhysical()); err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
		return "", err
	}
	return fmt.Sprintf("the history before revision %d was compacted", revision), c.settle(ctx)
}

func (c *Cluster) defrag(ctx context.Context, command verbs.Command) (string, error) {
	members := slices.DeleteFunc(c.members(), func(m *member) bool { return c.mustRun(m) != nil })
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
