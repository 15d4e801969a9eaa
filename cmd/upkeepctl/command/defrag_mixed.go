package command

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/maintenance"
)

// mixedDefragOrder returns the endpoints of a cluster with members of both etcd and Upkeep in the order in which to
// defragment them: the leader last. For any other cluster, it returns nil, and the caller uses the order of etcdctl.
func (a *app) mixedDefragOrder(cmd *cobra.Command, endpoints []string) []string {
	found, err := a.surveyCluster(cmd, endpoints)
	if err != nil {
		return nil
	}
	var turns, leader []string
	kinds := map[bool]bool{}
	for _, m := range found.members {
		switch {
		case m.url == "":
			continue // the member has never been started
		case m.isLeader:
			leader = append(leader, m.url)
		default:
			turns = append(turns, m.url)
		}
		if m.absent == "" {
			kinds[m.isUpkeep] = true
		}
	}
	if len(kinds) < 2 {
		return nil
	}
	return append(turns, leader...)
}

// mayDefrag waits until a mixed cluster has no open maintenance task. It returns an error if any member does not
// answer: members that run etcd serve no requests while they are defragmented, so a second member would be unavailable.
func (a *app) mayDefrag(cmd *cobra.Command, endpoints []string) error {
	found, err := a.surveyCluster(cmd, endpoints)
	if err != nil {
		return err
	}
	if at := slices.IndexFunc(found.members, func(m surveyed) bool { return m.url != "" && m.absent != "" }); at >= 0 {
		return fmt.Errorf("%s %s", found.members[at].name, found.members[at].absent)
	}
	if at := slices.IndexFunc(found.members, func(m surveyed) bool { return m.isUpkeep }); at >= 0 {
		return a.callAt(cmd, []string{found.members[at].url}, awaitTask)
	}
	return nil
}

// awaitTask blocks until the cluster has no open maintenance task, according to a member that runs Upkeep.
func awaitTask(ctx context.Context, client *clientv3.Client) error {
	for {
		s, err := upkeeppb.NewUpkeepClient(client.ActiveConnection()).Status(ctx, &upkeeppb.StatusRequest{})
		if err != nil {
			return err
		}
		if s.Open == nil {
			return nil
		}
		if routine.Sleep(ctx, queryInterval) != nil {
			return fmt.Errorf("the cluster is still running its own maintenance task: %s of member %x", maintenance.KindName(s.Open.Kind), s.Open.Member)
		}
	}
}
