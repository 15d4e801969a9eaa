package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/printer"
	"github.com/upkeep-kv/upkeep/internal/cmdline"
)

func newMember(a *app) *cobra.Command {
	cmd := &cobra.Command{Use: "member", Short: "Membership related commands"}
	cmd.AddCommand(newMemberAdd(a), newMemberUpdate(a), newMemberList(a),
		newMemberCommand(a, "remove <memberID or name>", "Removes a member from the cluster",
			func(ctx context.Context, client *clientv3.Client, id uint64) (any, error) {
				resp, err := client.MemberRemove(ctx, id)
				return printer.MemberRemoved{ID: id, Response: resp}, err
			}),
		newMemberCommand(a, "promote <memberID or name>", "Makes a learner a voting member",
			func(ctx context.Context, client *clientv3.Client, id uint64) (any, error) {
				resp, err := client.MemberPromote(ctx, id)
				return printer.MemberPromoted{ID: id, Response: resp}, err
			}),
		newMemberLeave(a))
	return cmd
}

func newMemberLeave(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "leave",
		Short: "Takes the member at the endpoint out of the cluster",
		Long: `Takes the member at the endpoint out of the cluster, for example before its
machine is taken out of service. The member hands over its leadership, and its
process ends with exit code 0. It does not join the cluster again by itself.`,
		Example: `  upkeepctl member leave
  upkeepctl member leave --endpoints 10.0.0.3:2379`,
		Args: noArguments,
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.call(cmd, func(ctx context.Context, client *clientv3.Client) (any, error) {
			endpoints := client.Endpoints()
			if len(endpoints) != 1 {
				return nil, badArgs("%d endpoints are given: name the one of the member that leaves, with --endpoints", len(endpoints))
			}
			status, err := client.Status(ctx, endpoints[0])
			if err != nil {
				return nil, err
			}
			id := status.Header.GetMemberId()
			if status.IsLearner { // not every learner accepts changes of the membership
				others, err := a.clientOfOthers(ctx, client, id)
				if err != nil {
					return nil, err
				}
				defer closeClient(others)
				client = others
			}
			resp, err := client.MemberRemove(ctx, id)
			return printer.MemberRemoved{ID: id, Response: resp}, err
		})
	}
	return cmd
}

// clientOfOthers returns a client of all voters except one member.
func (a *app) clientOfOthers(ctx context.Context, client *clientv3.Client, except uint64) (*clientv3.Client, error) {
	list, err := client.MemberList(ctx)
	if err != nil {
		return nil, err
	}
	var urls []string
	for _, m := range list.Members {
		if m.ID != except && !m.IsLearner {
			urls = append(urls, m.ClientURLs...)
		}
	}
	if len(urls) == 0 {
		return nil, errors.New("no other member has published its client URLs")
	}
	return a.clientFor(urls)
}

func newMemberAdd(a *app) *cobra.Command {
	var peerURLs string
	var learner bool
	cmd := &cobra.Command{Use: "add <memberName> [options]", Short: "Adds a member to the cluster"}
	cmd.Flags().StringVar(&peerURLs, "peer-urls", "", "comma separated peer URLs of the new member")
	cmd.Flags().BoolVar(&learner, "learner", false, "add the member as a learner, which does not vote")
	cmd.Args = cobra.MatchAll(atLeast(1, "member name not provided"), between(1, 1, "too many arguments"))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if peerURLs == "" {
			return badArgs("member peer urls not provided")
		}
		urls := strings.Split(peerURLs, ",")
		return a.call(cmd, func(ctx context.Context, client *clientv3.Client) (any, error) {
			add := client.MemberAdd
			if learner {
				add = client.MemberAddAsLearner
			}
			resp, err := add(ctx, urls)
			return printer.MemberAdded{Name: args[0], Response: resp}, err
		})
	}
	return cmd
}

func newMemberUpdate(a *app) *cobra.Command {
	var peerURLs string
	cmd := newMemberCommand(a, "update <memberID or name> [options]", "Changes a member's peer URLs",
		func(ctx context.Context, client *clientv3.Client, id uint64) (any, error) {
			resp, err := client.MemberUpdate(ctx, id, strings.Split(peerURLs, ","))
			return printer.MemberUpdated{ID: id, Response: resp}, err
		})
	cmd.Flags().StringVar(&peerURLs, "peer-urls", "", "comma separated new peer URLs of the member")
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if peerURLs == "" {
			return badArgs("member peer urls not provided")
		}
		return run(cmd, args)
	}
	return cmd
}

// newMemberCommand returns a command that takes the ID or the name of a member as its only argument. The function
// request receives the ID.
func newMemberCommand(
	a *app, use, short string, request func(context.Context, *clientv3.Client, uint64) (any, error),
) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short}
	cmd.Args = between(1, 1, "member ID is not provided")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return a.call(cmd, func(ctx context.Context, client *clientv3.Client) (any, error) {
			id, err := memberNamed(ctx, client, args[0], badMemberID)
			if err != nil {
				return nil, err
			}
			return request(ctx, client, id)
		})
	}
	return cmd
}

// memberNamed returns the ID of a member, given its ID or name. A name such as "a" can also be read as an ID, and
// counts as one only if a member has this ID. If arg is neither an ID nor a name, memberNamed returns bad(reason), where
// reason says why arg is not an ID. A name that several members have is refused.
func memberNamed(ctx context.Context, client *clientv3.Client, arg string, bad func(reason error) error) (uint64, error) {
	id, reason := strconv.ParseUint(arg, 16, 64)
	list, err := client.MemberList(ctx)
	if err != nil && reason != nil {
		return 0, err
	}
	if err == nil && !slices.ContainsFunc(list.Members, func(m *pb.Member) bool { return reason == nil && m.ID == id }) {
		named := slices.DeleteFunc(list.Members, func(m *pb.Member) bool { return m.Name != arg || arg == "" })
		if len(named) > 1 {
			return 0, badArgs("%d members have the name %q: give the ID instead, which %s shows",
				len(named), arg, cmdline.Ctl("member list"))
		}
		if len(named) == 1 {
			return named[0].ID, nil
		}
	}
	if reason != nil {
		return 0, bad(reason)
	}
	return id, nil
}

func badMemberID(reason error) error {
	return badArgs("bad member ID arg (%v), expecting ID in Hex", reason)
}

func newMemberList(a *app) *cobra.Command {
	var consistency string
	cmd := &cobra.Command{
		Use:   "list",
		Args:  noArguments,
		Short: "Lists all members of the cluster",
		Long: `Lists all members of the cluster. In the simple output format the items of a
line are ID, Status, Name, Peer Addrs, Client Addrs, Is Learner.`,
	}
	cmd.Flags().StringVar(&consistency, "consistency", "l", "linearizable (l) or serializable (s)")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		serializable, err := isSerializable(consistency)
		if err != nil {
			return err
		}
		var opts []clientv3.OpOption
		if serializable {
			opts = append(opts, clientv3.WithSerializable())
		}
		return a.call(cmd, func(ctx context.Context, client *clientv3.Client) (any, error) {
			return client.MemberList(ctx, opts...)
		})
	}
	return cmd
}

func newMoveLeader(a *app) *cobra.Command {
	cmd := &cobra.Command{Use: "move-leader <transferee-member-id or name>", Short: "Transfers leadership to another member"}
	cmd.Args = between(1, 1, "move-leader command needs 1 argument")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		client, out, err := a.connect(cmd)
		if err != nil {
			return err
		}
		defer closeClient(client)
		ctx, cancel := a.timeout(cmd)
		defer cancel()
		leader, id, err := a.leaderAmong(ctx, client)
		if err != nil {
			return err
		}
		defer closeClient(leader)
		target, err := memberNamed(ctx, leader, args[0], func(reason error) error { return fail(exitBadArgs, reason) })
		if err != nil {
			return err
		}
		resp, err := leader.MoveLeader(ctx, target)
		if err != nil {
			return err
		}
		return out.Print(printer.LeaderMoved{From: id, To: target, Response: resp})
	}
	return cmd
}

// leaderAmong returns a client for the endpoint of the leader, and the leader's ID. Only the leader can transfer
// leadership. Members that do not answer are skipped.
func (a *app) leaderAmong(ctx context.Context, client *clientv3.Client) (*clientv3.Client, uint64, error) {
	short, cancel := context.WithTimeout(ctx, a.opts.dialTimeout)
	defer cancel()
	endpoint := cmp.Or(leaderAt(short, client), client.Endpoints()[0])
	leader, err := a.clientFor([]string{endpoint})
	if err != nil {
		return nil, 0, err
	}
	status, err := leader.Status(ctx, endpoint)
	switch {
	case err != nil:
	case status.Leader == 0:
		err = fail(exitBadArgs, fmt.Errorf("no leader endpoint given at %v: %w", client.Endpoints(), rpctypes.ErrNoLeader))
	case status.Leader == status.Header.GetMemberId():
		return leader, status.Leader, nil
	default:
		err = fail(exitBadArgs, fmt.Errorf("no leader endpoint given at %v", client.Endpoints()))
		if reason := a.reasons.of(client.Endpoints()); reason != "" {
			err = fmt.Errorf("the leader is not among the endpoints that answer: %s", reason)
		}
	}
	closeClient(leader)
	return nil, 0, err
}
