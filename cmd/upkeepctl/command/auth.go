package command

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/printer"
)

func newAuth(a *app) *cobra.Command {
	cmd := &cobra.Command{Use: "auth", Short: "Enables and disables authentication"}
	cmd.AddCommand(
		newAuthCommand(a, "enable", "Enables authentication", func(ctx context.Context, client *clientv3.Client) (any, error) {
			err := enableAuth(ctx, client)
			if err == nil {
				fmt.Fprintln(a.out, "Authentication Enabled")
			}
			return nil, err
		}),
		newAuthCommand(a, "disable", "Disables authentication", func(ctx context.Context, client *clientv3.Client) (any, error) {
			fromFile := hasUsersFile(ctx, client)
			_, err := client.AuthDisable(ctx)
			if err == nil && fromFile {
				a.warnOfFile("remove this flag")
			}
			if err == nil {
				fmt.Fprintln(a.out, "Authentication Disabled")
			}
			return nil, err
		}),
		newAuthCommand(a, "status", "Shows whether authentication is enabled", func(ctx context.Context, client *clientv3.Client) (any, error) {
			resp, err := client.AuthStatus(ctx)
			if err != nil {
				return nil, err
			}
			return printer.Answer{
				Text:     fmt.Sprintf("Authentication Status: %v\nAuthRevision: %v\n", resp.Enabled, resp.AuthRevision),
				Response: (*pb.AuthStatusResponse)(resp), NoFields: true,
			}, nil
		}))
	return cmd
}

func newAuthCommand(a *app, name, short string, ask request) *cobra.Command {
	return newNamed(a, 0, name, short, "auth "+name+" command does not accept any arguments",
		func(ctx context.Context, client *clientv3.Client, _ []string) (any, error) { return ask(ctx, client) })
}

// enableAuth enables authentication. If the user root lacks the role root, it creates and grants the role first.
func enableAuth(ctx context.Context, client *clientv3.Client) error {
	_, err := client.AuthEnable(ctx)
	if !errors.Is(err, rpctypes.ErrRootRoleNotExist) {
		return err
	}
	if _, err := client.RoleAdd(ctx, "root"); err != nil && !errors.Is(err, rpctypes.ErrRoleAlreadyExist) {
		return err
	}
	if _, err := client.UserGrantRole(ctx, "root", "root"); err != nil {
		return err
	}
	_, err = client.AuthEnable(ctx)
	return err
}
