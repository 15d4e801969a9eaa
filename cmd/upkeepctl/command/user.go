package command

import (
	"context"
	"fmt"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/printer"
	"github.com/upkeep-kv/upkeep/internal/phrases"
	"github.com/upkeep-kv/upkeep/internal/printable"
)

func newUser(a *app) *cobra.Command {
	cmd := &cobra.Command{Use: "user", Short: "User related commands"}
	cmd.AddCommand(newUserAdd(a), newUserGet(a), newUserPasswd(a),
		newNamed(a, 0, "list", "Lists all users", "user list command requires no arguments",
			func(ctx context.Context, client *clientv3.Client, _ []string) (any, error) {
				resp, err := client.UserList(ctx)
				if err != nil {
					return nil, err
				}
				return printer.Answer{Text: printer.Lines(resp.Users), Response: (*pb.AuthUserListResponse)(resp), NoFields: true}, nil
			}),
		newNamed(a, 1, "delete <user name>", "Deletes a user", "user delete command requires user name as its argument",
			func(ctx context.Context, client *clientv3.Client, args []string) (any, error) {
				resp, err := client.UserDelete(ctx, args[0])
				return done((*pb.AuthUserDeleteResponse)(resp), err, "User %s deleted\n", args[0])
			}),
		newNamed(a, 2, "grant-role <user name> <role name>", "Grants a role to a user",
			"user grant command requires user name and role name as its argument",
			func(ctx context.Context, client *clientv3.Client, args []string) (any, error) {
				resp, err := client.UserGrantRole(ctx, args[0], args[1])
				return done((*pb.AuthUserGrantRoleResponse)(resp), err, "Role %s is granted to user %s\n", args[1], args[0])
			}),
		newNamed(a, 2, "revoke-role <user name> <role name>", "Revokes a role from a user",
			"user revoke-role requires user name and role name as its argument",
			func(ctx context.Context, client *clientv3.Client, args []string) (any, error) {
				resp, err := client.UserRevokeRole(ctx, args[0], args[1])
				if args[1] == phrases.FileRolePrefix+args[0] {
					a.warnOfFileRole(args[1], err)
				}
				return done((*pb.AuthUserRevokeRoleResponse)(resp), err, "Role %s is revoked from user %s\n", args[1], args[0])
			}))
	return cmd
}

// newNamed returns a command that takes exactly count names as arguments.
func newNamed(a *app, count int, use, short, usage string,
	request func(ctx context.Context, client *clientv3.Client, args []string) (any, error),
) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: between(count, count, usage)}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return a.call(cmd, func(ctx context.Context, client *clientv3.Client) (any, error) { return request(ctx, client, args) })
	}
	return cmd
}

// done returns the result of a request that changes something and returns no data. The user sees only the sentence that
// is built from format and names.
func done(resp proto.Message, err error, format string, names ...string) (any, error) {
	if err != nil {
		return nil, err
	}
	args := make([]any, len(names))
	for i, name := range names {
		args[i] = printable.Line(name)
	}
	return printer.Answer{Text: fmt.Sprintf(format, args...), Response: resp}, nil
}

// checkNewName returns an error if a name starts or ends with an invisible character, such as a carriage return from a
// file that was saved on Windows. Other commands would not find the user or role by its visible name.
func checkNewName(kind, name string) error {
	visible := strings.TrimFunc(name, func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsGraphic(r) })
	if visible != name {
		return badArgs("the %s name %q starts or ends with an invisible character; use %q", kind, name, visible)
	}
	return nil
}

func newUserAdd(a *app) *cobra.Command {
	var password string
	var interactive, none bool
	cmd := &cobra.Command{Use: "add <user name or user:password> [options]", Short: "Adds a user"}
	cmd.Flags().BoolVar(&interactive, "interactive", true, "prompt for the password; if false, read it from standard input")
	cmd.Flags().StringVar(&password, "new-user-password", "", "password of the user")
	cmd.Flags().BoolVar(&none, "no-password", false, "create a user without a password, who can only authenticate with a client certificate")
	cmd.Args = between(1, 1, "user add command requires user name as its argument")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return a.call(cmd, func(ctx context.Context, client *clientv3.Client) (any, error) {
			name, given := args[0], password
			options := &clientv3.UserAddOptions{NoPassword: none}
			if !none && given == "" {
				var inName bool
				var err error
				name, given, inName = strings.Cut(name, ":")
				if inName && name == "" {
					return nil, badArgs("empty user name is not allowed")
				}
				if !inName {
					if given, err = a.newPassword(name, interactive); err != nil {
						return nil, err
					}
				}
			}
			if err := checkNewName("user", name); err != nil {
				return nil, err
			}
			ctx, cancel := a.afterPrompt(ctx)
			defer cancel()
			resp, err := client.UserAddWithOptions(ctx, name, given, options)
			return done((*pb.AuthUserAddResponse)(resp), err, "User %s created\n", name)
		})
	}
	return cmd
}

func newUserPasswd(a *app) *cobra.Command {
	var interactive bool
	cmd := newNamed(a, 1, "passwd <user name> [options]", "Changes the password of a user",
		"user passwd command requires user name as its argument",
		func(ctx context.Context, client *clientv3.Client, args []string) (any, error) {
			password, err := a.newPassword(args[0], interactive)
			if err != nil {
				return nil, err
			}
			ctx, cancel := a.afterPrompt(ctx)
			defer cancel()
			resp, err := client.UserChangePassword(ctx, args[0], password)
			return done((*pb.AuthUserChangePasswordResponse)(resp), err, "Password updated\n")
		})
	cmd.Flags().BoolVar(&interactive, "interactive", true, "prompt for the password; if false, read it from standard input")
	return cmd
}

func newUserGet(a *app) *cobra.Command {
	var detail bool
	cmd := &cobra.Command{Use: "get <user name> [options]", Short: "Shows the roles of a user"}
	cmd.Flags().BoolVar(&detail, "detail", false, "also show what each role permits")
	cmd.Args = between(1, 1, "user get command requires user name as its argument")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		name := args[0]
		client, out, err := a.connect(cmd)
		if err != nil {
			return err
		}
		defer closeClient(client)
		ctx, cancel := a.timeout(cmd)
		defer cancel()
		resp, err := client.UserGet(ctx, name)
		if err != nil {
			return err
		}
		if !detail {
			text := fmt.Sprintf("User: %s\nRoles:", printable.Line(name))
			for _, role := range resp.Roles {
				text += " " + printable.Line(role)
			}
			return out.Print(printer.Answer{Text: text + "\n", Response: (*pb.AuthUserGetResponse)(resp), NoFields: true})
		}
		fmt.Fprintf(a.out, "User: %s\n", printable.Line(name))
		for _, role := range resp.Roles {
			fmt.Fprintln(a.out)
			resp, err := client.RoleGet(ctx, role)
			if err != nil {
				return err
			}
			if err := out.Print(printer.Role{Name: role, Response: resp}); err != nil {
				return err
			}
		}
		return nil
	}
	return cmd
}
