package command

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/printer"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/server/state/inspect"
)

func newInspect(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:         "inspect [data-dir]",
		Args:        atMost(1),
		Annotations: map[string]string{takesPath: "yes"},
		Short:       "Shows the internal state of a member: key histories, space by prefix, pages, WAL, Raft",
		Long: `Shows the internal state of one member without changing anything: that of the
leader, if --endpoints lists several members. Commands that read a lot of data
are throttled while the member is busy with requests. With only a data
directory, it lists the contents of that directory.`,
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		return a.inspectDirectory(cmd, args[0])
	}
	cmd.AddCommand(newInspectKey(a), newInspectUsage(a), newInspectWriters(a), newInspectFile(a), newInspectLog(a), newInspectRaft(a), newInspectWatchers(a),
		newInspectLeases(a))
	return cmd
}

// liveCall is a method of inspectpb.InspectClient, which queries a running member.
type liveCall[Q, R any] = func(inspectpb.InspectClient, context.Context, Q, ...grpc.CallOption) (R, error)

// inspectEither queries a running member or, with --data-dir, the files of a stopped one. Then it prints the response,
// which has the same type in both cases.
func inspectEither[Q, R any](
	a *app, cmd *cobra.Command, s *stopped, r Q, live liveCall[Q, R], files func(*inspect.Files, context.Context, Q) (R, error),
	write func(*printer.Inspect, R) error,
) error {
	if err := s.check(cmd); err != nil {
		return err
	}
	if s.dataDir != "" {
		return show(a, cmd, s, r, files, write)
	}
	return inspectMember(a, cmd, r, live, write)
}

// inspectMember makes one call to a running member and prints the response. Because some calls read much data, there is
// no deadline unless --command-timeout is given.
func inspectMember[Q, R any](a *app, cmd *cobra.Command, r Q, call liveCall[Q, R], show func(*printer.Inspect, R) error) error {
	client, err := a.connectLeader(cmd) // also reads the output format from the environment
	if err != nil {
		return err
	}
	defer closeClient(client)
	out, err := printer.NewInspect(a.opts.writeOut, a.rawOut)
	if err != nil {
		return err
	}
	ctx, cancel := a.givenTimeout(cmd)
	defer cancel()
	resp, err := askInspect(ctx, client, r, call)
	if err != nil {
		return a.inWords(err, client.Endpoints())
	}
	return show(out, resp)
}

func askInspect[Q, R any](ctx context.Context, client *clientv3.Client, r Q, call liveCall[Q, R]) (R, error) {
	resp, err := call(inspectpb.NewInspectClient(client.ActiveConnection()), ctx, r)
	if status.Code(err) == codes.Unimplemented {
		err = fmt.Errorf("the member at %s cannot be inspected, because it runs etcd or an older version of Upkeep", strings.Join(client.Endpoints(), ", "))
	}
	return resp, err
}
