package command

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/printer"
)

// snapshotSource returns a client of the one member from which a snapshot is saved. If there are several endpoints, it
// chooses one and says which.
func (a *app) snapshotSource(cmd *cobra.Command) (*clientv3.Client, error) {
	client, _, err := a.connect(cmd)
	if err != nil || len(client.Endpoints()) == 1 {
		return client, err
	}
	defer closeClient(client)
	if a.standsInFor != "" {
		return nil, fail(exitInterrupted, fmt.Errorf("snapshot must be requested to one selected node, "+
			"not multiple %v; set ETCDCTL_ENDPOINTS or --endpoints to one of them", client.Endpoints()))
	}
	answers, err := a.askAll(cmd, client)
	if err != nil {
		return nil, fail(exitInterrupted, err)
	}
	source, err := bestSource(answers)
	if err != nil {
		return nil, fail(exitInterrupted, err)
	}
	fmt.Fprintf(a.err, "Saving from %s (member %x)\n", source.Endpoint, source.Status.Header.GetMemberId())
	return a.clientFor([]string{source.Endpoint})
}

// warnWithoutLeader prints a warning if the source of a snapshot reports that it has no leader.
func (a *app) warnWithoutLeader(ctx context.Context, client *clientv3.Client) {
	ctx, cancel := context.WithTimeout(ctx, explainPatience)
	defer cancel()
	status, err := pb.NewMaintenanceClient(client.ActiveConnection()).Status(ctx, &pb.StatusRequest{})
	if err == nil && status.Leader == 0 {
		fmt.Fprintf(a.err, "Warning: %s has no leader, so the snapshot may lack the latest writes; "+
			"if other members run, save one from them\n", client.Endpoints()[0])
	}
}

// askAll returns the status of the endpoints that answer, in their order, or an error if none does. After the first
// answer, it waits at most --dial-timeout for the others.
func (a *app) askAll(cmd *cobra.Command, client *clientv3.Client) (printer.Statuses, error) {
	ctx, cancel := a.timeout(cmd)
	defer cancel()
	endpoints := client.Endpoints()
	answers := make(printer.Statuses, len(endpoints))
	errs := make([]error, len(endpoints))
	var calls sync.WaitGroup
	for i, endpoint := range endpoints {
		calls.Go(func() {
			answers[i].Endpoint = endpoint
			if answers[i].Status, errs[i] = client.Status(ctx, endpoint); errs[i] == nil {
				time.AfterFunc(a.opts.dialTimeout, cancel)
			}
		})
	}
	calls.Wait()
	answers = slices.DeleteFunc(answers, func(s printer.Status) bool { return s.Status == nil })
	if len(answers) == 0 {
		return nil, cmp.Or(errs...)
	}
	return answers, nil
}

// bestSource returns the member that has applied the most entries. It prefers members without the alarm CORRUPT.
func bestSource(members printer.Statuses) (printer.Status, error) {
	first := members[0]
	for _, m := range members {
		if m.Status.Header.GetClusterId() != first.Status.Header.GetClusterId() {
			return m, fmt.Errorf("%s and %s belong to different clusters; set --endpoints to the members of one",
				first.Endpoint, m.Endpoint)
		}
	}
	if sound := slices.DeleteFunc(slices.Clone(members), isCorrupt); len(sound) > 0 {
		members = sound
	}
	return slices.MaxFunc(members, func(a, b printer.Status) int {
		return cmp.Compare(a.Status.RaftAppliedIndex, b.Status.RaftAppliedIndex)
	}), nil
}

// isCorrupt reports whether the member has found damage, or the alarm CORRUPT names it. A status lists alarms as
// "memberID:7 alarm:CORRUPT".
func isCorrupt(m printer.Status) bool {
	own := fmt.Sprintf("memberID:%d", m.Status.Header.GetMemberId())
	return slices.ContainsFunc(m.Status.Errors, func(text string) bool {
		words := strings.Fields(text)
		return slices.Contains(words, own) && slices.Contains(words, "alarm:CORRUPT") ||
			strings.HasPrefix(text, "the database is damaged")
	})
}
