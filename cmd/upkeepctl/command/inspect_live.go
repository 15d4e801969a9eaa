package command

import (
	"github.com/spf13/cobra"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/printer"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

func newInspectRaft(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "raft",
		Short: "Shows the Raft state of a member, and how far the others lag",
		Long: `Shows the cluster as one member sees it: the leader, and the last, commit and
applied index of the member's Raft log. Only the leader also shows how many
entries each other member has, so list all members in --endpoints.`,
	}
	return followable(a, cmd, &inspectpb.RaftRequest{}, inspectpb.InspectClient.Raft, (*printer.Inspect).Raft)
}

func newInspectWriters(a *app) *cobra.Command {
	r := &inspectpb.WritersRequest{}
	cmd := &cobra.Command{
		Use:   "writers",
		Short: "Shows which clients and users write how much, and to which keys",
		Long: `Shows the clients that have written in the last hour, through any member,
starting with those that wrote the most. The rates are those of the last ten
seconds. The connections of one host count together.`,
	}
	cmd.Flags().Int64Var(&r.Limit, "limit", 0, "maximum number of clients to show (default: 100)")
	return followable(a, cmd, r, inspectpb.InspectClient.Writers, (*printer.Inspect).Writers)
}

func newInspectWatchers(a *app) *cobra.Command {
	r := &inspectpb.WatchersRequest{}
	cmd := &cobra.Command{
		Use:   "watchers",
		Short: "Shows the watchers of a member and how far each lags",
		Long: `Shows the watchers of one member, starting with those that lag most. A live
watcher gets events as they happen. A watcher that is catching up reads past
events from the history. A watcher is stalled while its client does not read.

Each member has its own watchers. If --endpoints lists several members, only
those of the leader are shown.`,
	}
	cmd.Flags().Int64Var(&r.Limit, "limit", 0, "maximum number of watchers to show (default: 100)")
	return followable(a, cmd, r, inspectpb.InspectClient.Watchers, (*printer.Inspect).Watchers)
}

func newInspectLeases(a *app) *cobra.Command {
	r := &inspectpb.LeasesRequest{}
	cmd := &cobra.Command{
		Use:   "leases",
		Short: "Shows the leases with their remaining time and keys",
		Long: `Shows the leases with their keys, starting with those that expire first. Only
the leader tracks the remaining time, so list all members in --endpoints. Other
members show the time that each lease would have if they became the leader.`,
	}
	cmd.Flags().Int64Var(&r.Limit, "limit", 0, "maximum number of leases to show (default: 100)")
	cmd.Flags().Int64Var(&r.KeyLimit, "keys", 0, "maximum number of keys to show for each lease (default: 10)")
	return followable(a, cmd, r, inspectpb.InspectClient.Leases, (*printer.Inspect).Leases)
}
