package command

import (
	"context"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func newAlarm(a *app) *cobra.Command {
	cmd := &cobra.Command{Use: "alarm", Short: "Alarm related commands"}
	cmd.AddCommand(
		newNamed(a, 0, "list", "Lists all alarms", "alarm list command accepts no arguments",
			func(ctx context.Context, client *clientv3.Client, _ []string) (any, error) {
				return client.AlarmList(ctx)
			}),
		newNamed(a, 0, "disarm", "Disarms all alarms", "alarm disarm command accepts no arguments",
			func(ctx context.Context, client *clientv3.Client, _ []string) (any, error) {
				return client.AlarmDisarm(ctx, &clientv3.AlarmMember{}) // an empty member means all alarms
			}))
	return cmd
}
