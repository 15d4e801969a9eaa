package command

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/maintenance"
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
				resp, err := client.AlarmDisarm(ctx, &clientv3.AlarmMember{}) // an empty member means all alarms
				if err == nil && len(resp.Alarms) > 0 {
					a.warnOfFullMembers(ctx, client)
				}
				return resp, err
			}))
	return cmd
}

var seeStatus = cmdline.Ctl("maintenance status") + " shows the cause and the remedy."

// pointToStatus tells the user of a full database where to find the remedy. The line precedes the error, which stays
// etcd's. There is none under the name etcdctl, if the server runs etcd, or for a mirror, which writes to another
// cluster than that of the flags.
func (a *app) pointToStatus(cmd *cobra.Command) {
	endpoints, err := a.endpoints(cmd)
	if err != nil || a.standsInFor != "" || cmd.Name() == "make-mirror" {
		return
	}
	a.quiet = true
	err = a.callAt(cmd, endpoints, func(ctx context.Context, client *clientv3.Client) error {
		ctx, cancel := context.WithTimeout(ctx, explainPatience)
		defer cancel()
		_, err := upkeeppb.NewUpkeepClient(client.ActiveConnection()).GetPolicy(ctx, &upkeeppb.GetPolicyRequest{})
		return err
	})
	if status.Code(err) != codes.Unimplemented {
		fmt.Fprintln(a.err, "Out of space:", seeStatus)
	}
}

// warnOfFullMembers names the members that will raise NOSPACE again. It prints nothing if the server runs etcd.
func (a *app) warnOfFullMembers(ctx context.Context, client *clientv3.Client) {
	ctx, cancel := context.WithTimeout(ctx, explainPatience)
	defer cancel()
	status, _ := upkeeppb.NewUpkeepClient(client.ActiveConnection()).Status(ctx, &upkeeppb.StatusRequest{})
	for _, f := range status.GetMembers() { // none after an error
		if f.Quota <= 0 || f.File < f.Quota {
			continue
		}
		remedy := "Run " + cmdline.Ctl("maintenance run recover --follow")
		if f.InUse <= f.Quota/4*3 { // the history is already compacted
			remedy = "Each member needs its own defragmentation: run " + cmdline.Ctl("defrag --cluster")
		}
		fmt.Fprintf(a.err, "Warning: %s is still over its quota, with %d of %d bytes, so the alarm NOSPACE will "+
			"return. %s\n", maintenance.NameOf(f), f.File, f.Quota, remedy)
	}
}
