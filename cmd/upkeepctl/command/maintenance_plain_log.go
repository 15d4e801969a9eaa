package command

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
)

func newMaintenancePlainLog(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "plain-log",
		Short: "Restricts the Raft log to entries that etcd understands",
		Long: `Restricts the Raft log to entries that etcd understands, so that members can be
rolled back to etcd. Upkeep's messages call such a log "plain".
"maintenance status" shows whether the restriction is in effect.`,
	}
	cmd.AddCommand(
		newPlainLogTo(a, true, "on",
			"Restricts the Raft log, and waits until etcd can start on each member's data"),
		newPlainLogTo(a, false, "off", "Allows entries that only Upkeep understands, once no member runs etcd"),
	)
	return cmd
}

func newPlainLogTo(a *app, plain bool, use, short string) *cobra.Command {
	return &cobra.Command{Use: use, Short: short, Args: noArguments, RunE: func(cmd *cobra.Command, _ []string) error {
		return a.maintainBy(cmd, func(ctx context.Context, c *maintenanceCall) error {
			r, err := c.SetPlainLog(ctx, &upkeeppb.SetPlainLogRequest{Plain: plain})
			if err != nil {
				return err
			}
			if err := c.out.PlainLog(r, plain); err != nil || len(r.NotReady) == 0 {
				return err
			}
			return failed(exitError)
		})
	}}
}
