package command

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/server/state/schedule"
)

func newBackupRun(a *app) *cobra.Command {
	var full, detach bool
	var repository string
	var members []string
	var timeout runTimeout
	cmd := &cobra.Command{
		Use:   "run",
		Args:  noArguments,
		Short: "Takes a backup now",
		Long: `Has the cluster take a backup now, regardless of the schedule in the policy. The
backup is a maintenance task like any other, so it may have to wait for its
turn. By default, a follower is backed up to the repository of the policy. The
command prints events until the backup is complete, and fails if the backup
fails. It also works while maintenance is paused, but then --timeout limits only
the wait for its turn.`,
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

// isBusy reports whether a backup in a pause was refused because another task is open. It has no run that could wait.
func isBusy(err error) bool { return status.Convert(err).Message() == schedule.ErrBusy.Error() }

// awaitTurn repeats a request until no other task is open, or the timeout of the request has passed.
func (a *app) awaitTurn(cmd *cobra.Command, c *maintenanceCall, r *upkeeppb.RunRequest) (*upkeeppb.RunResponse, error) {
	fmt.Fprintln(a.err, "Waiting for the open maintenance task to end.")
	ctx, cancel := a.givenTimeout(cmd)
	defer cancel()
	ctx, stop := context.WithTimeout(ctx, cmp.Or(time.Duration(r.Timeout), time.Hour))
	defer stop()
	for routine.Sleep(ctx, time.Second) == nil {
		if opened, err := c.Run(ctx, r); !isBusy(err) {
			return opened, err
		}
	}
	return nil, fmt.Errorf("the backup has not begun in time: %w", schedule.ErrBusy)
}
