package command

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"time"

	"github.com/spf13/cobra"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/printer"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

// followInterval is the time between two calls with --follow.
const followInterval = time.Second

func followFlag(cmd *cobra.Command, follow *bool) {
	cmd.Flags().BoolVar(follow, "follow", false, "refresh the output every second until Ctrl-C")
}

// followable turns cmd into a command that queries a running member and prints the response. It also adds the flag
// --follow, with which the command repeats the query at regular intervals.
func followable[Q, R any](a *app, cmd *cobra.Command, r Q, call liveCall[Q, R], show func(*printer.Inspect, R) error) *cobra.Command {
	var follow bool
	followFlag(cmd, &follow)
	cmd.Args = noArguments
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return followMember(a, cmd, follow, r, call, show) }
	return cmd
}

// followMember is like inspectMember, but with --follow it repeats the call until the user interrupts it. If the first
// call fails, followMember returns the error. Later errors are only printed, because the member may recover, or another
// one may become the leader.
func followMember[Q, R any](a *app, cmd *cobra.Command, follow bool, r Q, call liveCall[Q, R], show func(*printer.Inspect, R) error) error {
	if !follow {
		return inspectMember(a, cmd, r, call, show)
	}
	client, err := a.connectLeader(cmd)
	if err != nil {
		return err
	}
	defer func() { closeClient(client) }()
	out, err := printer.NewInspect(a.opts.writeOut, a.rawOut)
	if err != nil {
		return err
	}
	interrupted, stop := signal.NotifyContext(cmd.Context(), os.Interrupt)
	defer stop()
	tick := time.NewTicker(followInterval)
	defer tick.Stop()
	for answered := false; ; {
		ctx, cancel := context.WithTimeout(interrupted, a.opts.commandTimeout)
		resp, err := askInspect(ctx, client, r, call)
		cancel()
		switch {
		case interrupted.Err() != nil:
			return nil
		case err != nil && !answered:
			return a.inWords(err, client.Endpoints())
		case err != nil:
			fmt.Fprintln(a.err, "Error:", a.inWords(err, client.Endpoints()))
		default:
			answered = true
			if err := out.Frame(func() error { return show(out, resp) }); err != nil {
				return err
			}
		}
		if routine.Await(interrupted, tick.C) != nil {
			return nil
		}
		if err == nil && leads(resp) {
			continue
		}
		if next, err := a.connectLeader(cmd); err == nil {
			closeClient(client)
			client = next
		}
	}
}

// leads reports whether a response comes from the leader. If the response has no field for the leader, the result is
// true.
func leads(resp any) bool {
	r, ok := resp.(interface {
		GetLeader() uint64
		GetMember() *inspectpb.Member
	})
	return !ok || r.GetLeader() == r.GetMember().GetMemberId()
}
