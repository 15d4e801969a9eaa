package usersfile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/proto/authpb"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/auth"
)

const (
	// readInterval is the time between two looks at the files.
	readInterval = 2 * time.Second
	// Members that start together get in each other's way: one of them adds a user that the other one is about to add. So a member repeats a failed
	// attempt after retryInterval, and logs only the error of attempt number quietAttempts.
	retryInterval = 100 * time.Millisecond
	quietAttempts = 10

	rolePrefix = "users-file:"
)

// Keeper applies a file to the cluster. All fields are required.
type Keeper struct {
	Path string
	Auth *auth.Store
	// CatchUp returns when this member has applied all commands that were acknowledged before the call.
	CatchUp func(context.Context) error
	// Propose proposes a command as the user root, and returns its error once this member has applied it.
	Propose func(context.Context, *pb.InternalRaftRequest) error
	Logger  *zap.Logger
}

// Run applies the file whenever it has changed, until ctx ends. It closes protected once authentication is enabled, and the users exist as far as
// possible.
func (k Keeper) Run(ctx context.Context, protected chan<- struct{}) {
	var applied Users
	for failures := 0; ; {
		users, err := Read(k.Path)
		if err == nil && !users.equal(applied) {
			err = k.apply(ctx, users)
		}
		pause := readInterval
		if err == nil {
			applied, failures = users, 0
		} else if failures++; failures < quietAttempts {
			pause = retryInterval
		} else if failures == quietAttempts && ctx.Err() == nil {
			k.Logger.Warn("cannot apply --users-file; retrying", zap.Error(err))
		}
		if protected != nil && pause == readInterval && k.Auth.Enabled() {
			close(protected)
			protected = nil
		}
		if pace.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// apply proposes the commands that make the cluster match the file. If it does already, there are none, and the tokens of all users stay valid.
func (k Keeper) apply(ctx context.Context, users Users) error {
	if err := k.CatchUp(ctx); err != nil {
		return err
	}
	before := k.Auth.Revision()
	if !k.Auth.Enabled() {
		if err := k.keepUser(ctx, root, users[root]); err != nil {
			return err
		}
		if err := k.Propose(ctx, &pb.InternalRaftRequest{AuthEnable: &pb.AuthEnableRequest{}}); err != nil {
			return err
		}
	}
	var errs []error
	for _, name := range users.names() {
		if err := k.keepUser(ctx, name, users[name]); err != nil {
			errs = append(errs, fmt.Errorf("user %q: %w", name, err))
		}
	}
	errs = append(errs, k.deleteOthers(ctx, users))
	if err := errors.Join(errs...); err != nil {
		return err
	}
	if k.Auth.Revision() != before {
		k.Logger.Info("applied --users-file", zap.Strings("users", users.names()))
	}
	return nil
}

func (k Keeper) keepUser(ctx context.Context, name string, u User) error {
	role := root
	if name != root {
		role = rolePrefix + name
		if err := k.keepRole(ctx, role, u.permissions()); err != nil {
			return err
		}
	}
	if err := k.keepPassword(ctx, name, u.password); err != nil {
		return err
	}
	roles, err := k.Auth.UserGet(k.Auth.Root(), name)
	if err != nil || slices.Contains(roles, role) {
		return err
	}
	return k.Propose(ctx, &pb.InternalRaftRequest{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: name, Role: role}})
}

// keepPassword adds a user, or changes its password if it is another one.
func (k Keeper) keepPassword(ctx context.Context, name, password string) error {
	switch _, err := k.Auth.CheckPassword(ctx, name, password); {
	case errors.Is(err, auth.ErrNoPasswordUser):
		return errors.New("it was added with --no-password, which cannot be changed: delete the user, or remove it from the file")
	case !errors.Is(err, auth.ErrAuthFailed) && !errors.Is(err, auth.ErrNotEnabled):
		return err
	}
	hash, err := k.Auth.Hash(ctx, password)
	if err != nil {
		return err
	}
	if slices.Contains(k.Auth.UserList(), name) {
		return k.Propose(ctx, &pb.InternalRaftRequest{AuthUserChangePassword: &pb.AuthUserChangePasswordRequest{Name: name, HashedPassword: hash}})
	}
	return k.Propose(ctx, &pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: name, HashedPassword: hash}})
}

// keepRole gives a role exactly the wanted permissions. It grants before it revokes, so a key that both cover is accessible all the time.
func (k Keeper) keepRole(ctx context.Context, role string, wanted []*authpb.Permission) error {
	has, err := k.Auth.RoleGet(k.Auth.Root(), role)
	if errors.Is(err, auth.ErrRoleNotFound) {
		err = k.Propose(ctx, &pb.InternalRaftRequest{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: role}})
	}
	if err != nil {
		return err
	}
	var commands []*pb.InternalRaftRequest
	for _, p := range wanted {
		if found := findRange(has, p); found == nil || found.PermType != p.PermType {
			commands = append(commands, &pb.InternalRaftRequest{AuthRoleGrantPermission: &pb.AuthRoleGrantPermissionRequest{Name: role, Perm: p}})
		}
	}
	for _, p := range has {
		if findRange(wanted, p) == nil {
			commands = append(commands, &pb.InternalRaftRequest{AuthRoleRevokePermission: &pb.AuthRoleRevokePermissionRequest{
				Role: role, Key: p.Key, RangeEnd: p.RangeEnd,
			}})
		}
	}
	return k.proposeAll(ctx, commands)
}

// findRange returns the permission for the same keys as p, or nil.
func findRange(all []*authpb.Permission, p *authpb.Permission) *authpb.Permission {
	for _, one := range all {
		if bytes.Equal(one.Key, p.Key) && bytes.Equal(one.RangeEnd, p.RangeEnd) {
			return one
		}
	}
	return nil
}

// deleteOthers deletes the users that an earlier version of the file has contained. The role goes last, because it marks the user.
func (k Keeper) deleteOthers(ctx context.Context, users Users) error {
	var commands []*pb.InternalRaftRequest
	for _, role := range k.Auth.RoleList() {
		name, isOurs := strings.CutPrefix(role, rolePrefix)
		if _, stays := users[name]; stays || !isOurs {
			continue
		}
		if slices.Contains(k.Auth.UserList(), name) {
			commands = append(commands, &pb.InternalRaftRequest{AuthUserDelete: &pb.AuthUserDeleteRequest{Name: name}})
		}
		commands = append(commands, &pb.InternalRaftRequest{AuthRoleDelete: &pb.AuthRoleDeleteRequest{Role: role}})
	}
	return k.proposeAll(ctx, commands)
}

func (k Keeper) proposeAll(ctx context.Context, commands []*pb.InternalRaftRequest) error {
	for _, c := range commands {
		if err := k.Propose(ctx, c); err != nil {
			return err
		}
	}
	return nil
}
