package command

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/maintenance"
)

func newMaintenanceCheck(a *app) *cobra.Command {
	var timeout runTimeout
	cmd := &cobra.Command{
		Use: "check", Short: "Runs a corruption check and reports members that differ", Args: noArguments,
		Long: `Runs a corruption check now, which compares hashes of the members' histories,
users, roles, leases and member lists. The command fails if a member differs,
is corrupt or cannot be checked.

With --join or --rebuild-from-peers, a member that differs from the majority
rebuilds itself. Otherwise the CORRUPT alarm is raised for it, and
"maintenance rebuild" repairs it.`,
	}
	timeout.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.openRun(cmd, true, func(ctx context.Context, c *maintenanceCall) (*upkeeppb.RunRequest, error) {
			_, err := c.learn(ctx)
			return &upkeeppb.RunRequest{Kind: schedulepb.Kind_CHECK, Timeout: timeout.request()}, err
		})
	}
	return cmd
}

func newMaintenanceRebuild(a *app) *cobra.Command {
	var from string
	var disarm bool
	var timeout runTimeout
	cmd := &cobra.Command{
		Use:   "rebuild MEMBER",
		Short: "Replaces a member's database with a copy from a healthy member",
		Long: `Replaces the database of one member with a copy from a healthy member, and
compares the two afterwards. The member keeps running and stays in the cluster,
and no acknowledged write is lost. With --disarm, the member's CORRUPT alarm is
disarmed once its history matches the majority.`,
		Args: oneArgument,
	}
	cmd.Flags().StringVar(&from, "from", "", "name or ID of the member to copy the database from; required if no majority of the members agree")
	cmd.Flags().BoolVar(&disarm, "disarm", false, "disarm the member's CORRUPT alarm once it matches the majority again")
	timeout.register(cmd)
	cmd.ValidArgsFunction = a.completeMembers
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return a.openRun(cmd, true, func(ctx context.Context, c *maintenanceCall) (*upkeeppb.RunRequest, error) {
			r := &upkeeppb.RunRequest{Kind: schedulepb.Kind_REBUILD, Timeout: timeout.request()}
			var err error
			if r.Members, err = c.members(ctx, args); err != nil {
				return nil, err
			}
			if disarm {
				r.Parameters = append(r.Parameters, &schedulepb.Parameter{Name: maintenance.ParamDisarm, Value: "true"})
			}
			if from == "" {
				return r, nil
			}
			source, err := c.members(ctx, []string{from})
			if err != nil {
				return nil, err
			}
			r.Parameters = append(r.Parameters, &schedulepb.Parameter{Name: maintenance.ParamFrom, Value: identity.Hex(source[0])})
			return r, nil
		})
	}
	return cmd
}
