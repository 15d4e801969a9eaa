package command

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/maintenance"
)

func newBackupRun(a *app) *cobra.Command {
	var full, detach bool
	var repository string
	var members []string
	var timeout runTimeout
	cmd := &cobra.Command{
		Use:   "run",
		Args:  cobra.NoArgs,
		Short: "Takes a backup now",
		Long: `Has the cluster take a backup now, regardless of the schedule in the policy. The
backup is a maintenance task like any other, so it may have to wait for its
turn. By default, a follower is backed up to the repository of the policy. The
command prints events until the backup is complete, and fails if the backup
fails.`,
	}
	f := cmd.Flags()
	f.BoolVar(&full, "full", false, "take a full backup instead of an incremental one")
	f.StringVar(&repository, "repository", "", "repository to use instead of the one in the policy, as seen by the member")
	f.StringSliceVar(&members, "member", nil, "name or ID of the member to back up")
	f.BoolVar(&detach, "detach", false, "do not wait for the backup")
	timeout.register(cmd)
	_ = cmd.RegisterFlagCompletionFunc("member", a.completeMembers) // fails only if the flag does not exist
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		parameters := []*schedulepb.Parameter{{Name: maintenance.ParamBackup, Value: maintenance.BackupIncremental}}
		if full {
			parameters[0].Value = maintenance.BackupFull
		}
		if repository != "" {
			parameters = append(parameters, &schedulepb.Parameter{Name: maintenance.ParamDestination, Value: repository})
		}
		return a.openRun(cmd, !detach, func(ctx context.Context, c *maintenanceCall) (*upkeeppb.RunRequest, error) {
			ids, err := c.members(ctx, members)
			return &upkeeppb.RunRequest{
				Kind: schedulepb.Kind_BACKUP, Members: ids, Parameters: parameters, Timeout: timeout.request(),
			}, err
		})
	}
	return cmd
}
