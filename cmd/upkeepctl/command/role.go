package command

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/printer"
)

func newRole(a *app) *cobra.Command {
	cmd := &cobra.Command{Use: "role", Short: "Role related commands"}
	cmd.AddCommand(newRoleGrant(a), newRoleRevoke(a),
		newNamed(a, 1, "add <role name>", "Adds a role", "role add command requires role name as its argument",
			func(ctx context.Context, client *clientv3.Client, args []string) (any, error) {
				if err := checkNewName("role", args[0]); err != nil {
					return nil, err
				}
				resp, err := client.RoleAdd(ctx, args[0])
				return done((*pb.AuthRoleAddResponse)(resp), err, "Role %s created\n", args[0])
			}),
		newNamed(a, 1, "delete <role name>", "Deletes a role", "role delete command requires role name as its argument",
			func(ctx context.Context, client *clientv3.Client, args []string) (any, error) {
				resp, err := client.RoleDelete(ctx, args[0])
				a.warnOfFileRole(args[0], err)
				return done((*pb.AuthRoleDeleteResponse)(resp), err, "Role %s deleted\n", args[0])
			}),
		newNamed(a, 1, "get <role name>", "Shows what a role permits", "role get command requires role name as its argument",
			func(ctx context.Context, client *clientv3.Client, args []string) (any, error) {
				resp, err := client.RoleGet(ctx, args[0])
				return printer.Role{Name: args[0], Response: resp}, err
			}),
		newNamed(a, 0, "list", "Lists all roles", "role list command requires no arguments",
			func(ctx context.Context, client *clientv3.Client, _ []string) (any, error) {
				resp, err := client.RoleList(ctx)
				return printer.RoleList{Response: resp}, err
			}))
	return cmd
}

// keyRange contains the flags that determine the key range of a permission.
type keyRange struct{ prefix, fromKey bool }

// of returns the range [key, end) for the arguments.
func (r keyRange) of(args []string) (key, end string, err error) {
	if key = args[0]; key == "" {
		key = "\x00" // the lowest possible key
	}
	switch {
	case r.prefix && r.fromKey:
		return "", "", badArgs("--from-key and --prefix flags are mutually exclusive")
	case (r.prefix || r.fromKey) && len(args) > 1:
		flag := "--prefix"
		if r.fromKey {
			flag = "--from-key"
		}
		return "", "", badArgs("unexpected endkey argument with %s flag", flag)
	case r.prefix && args[0] != "":
		return key, clientv3.GetPrefixRangeEnd(key), nil
	case r.prefix || r.fromKey:
		return key, "\x00", nil
	case len(args) > 1:
		return key, args[1], nil
	}
	return key, "", nil
}

func newRoleGrant(a *app) *cobra.Command {
	var keys keyRange
	cmd := &cobra.Command{
		Use:   "grant-permission [options] <role name> <permission type> <key> [endkey]",
		Short: "Grants a role permission to read, write or readwrite keys",
	}
	cmd.Flags().BoolVar(&keys.prefix, "prefix", false, "all keys with this prefix")
	cmd.Flags().BoolVar(&keys.fromKey, "from-key", false, "all keys from this one on, in byte order")
	cmd.Args = cobra.MatchAll(atMost(4),
		atLeast(3, "role grant command requires role name, permission type, and key [endkey] as its argument"))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		kind, known := authpb.Permission_Type_value[strings.ToUpper(args[1])]
		if !known {
			return badArgs("invalid permission type: %s", args[1])
		}
		key, end, err := keys.of(args[2:])
		if err != nil {
			return err
		}
		return a.call(cmd, func(ctx context.Context, client *clientv3.Client) (any, error) {
			resp, err := client.RoleGrantPermission(ctx, args[0], key, end, clientv3.PermissionType(kind))
			a.warnOfFileRole(args[0], err)
			return done((*pb.AuthRoleGrantPermissionResponse)(resp), err, "Role %s updated\n", args[0])
		})
	}
	return cmd
}

func newRoleRevoke(a *app) *cobra.Command {
	var keys keyRange
	cmd := &cobra.Command{Use: "revoke-permission <role name> <key> [endkey]", Short: "Revokes a permission from a role"}
	cmd.Flags().BoolVar(&keys.prefix, "prefix", false, "all keys with this prefix")
	cmd.Flags().BoolVar(&keys.fromKey, "from-key", false, "all keys from this one on, in byte order")
	cmd.Args = cobra.MatchAll(atMost(3),
		atLeast(2, "role revoke-permission command requires role name and key [endkey] as its argument"))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		key, end, err := keys.of(args[1:])
		if err != nil {
			return err
		}
		what := fmt.Sprintf("range [%s, %s)", args[1], end)
		switch end {
		case "":
			what = "key " + args[1]
		case "\x00":
			what = fmt.Sprintf("range [%s, <open ended>", args[1])
		}
		return a.call(cmd, func(ctx context.Context, client *clientv3.Client) (any, error) {
			resp, err := client.RoleRevokePermission(ctx, args[0], key, end)
			a.warnOfFileRole(args[0], err)
			return done((*pb.AuthRoleRevokePermissionResponse)(resp), err, "Permission of %s is revoked from role %s\n", what, args[0])
		})
	}
	return cmd
}
