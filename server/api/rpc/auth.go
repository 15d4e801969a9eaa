package rpc

import (
	"context"
	"errors"

	"github.com/upkeep-kv/upkeep/backend/schema"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/state/apply"
	"github.com/upkeep-kv/upkeep/server/state/auth"
)

// authService serves users, roles and tokens. The permissions of the caller are checked during apply.
type authService struct {
	pb.UnimplementedAuthServer
	*service
}

// Authenticate checks the password on this member, before the command is proposed. The check is slow by design, so apply
// must not do it. If users or roles change before the command is applied, the password is checked again.
func (s *authService) Authenticate(ctx context.Context, r *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	if err := s.Reader.LinearizableRead(ctx); err != nil {
		return nil, err
	}
	for {
		checked, err := s.Self.Auth.CheckPassword(ctx, r.Name, r.Password)
		if err != nil {
			return nil, err
		}
		done, err := propose[apply.Authenticated](ctx, s.service, &pb.InternalRaftRequest{
			Authenticate: &pb.InternalAuthenticateRequest{Name: r.Name, SimpleToken: s.Self.Auth.TokenPart()},
		})
		if err != nil {
			return nil, err
		}
		if done.Identity.Revision != checked {
			continue
		}
		token, err := s.Self.Auth.Sign(done.Token, done.Identity)
		if err != nil {
			return nil, err
		}
		return &pb.AuthenticateResponse{Header: done.Header, Token: token}, nil
	}
}

func (s *authService) AuthEnable(ctx context.Context, r *pb.AuthEnableRequest) (*pb.AuthEnableResponse, error) {
	return propose[*pb.AuthEnableResponse](ctx, s.service, &pb.InternalRaftRequest{AuthEnable: r})
}

func (s *authService) AuthDisable(ctx context.Context, r *pb.AuthDisableRequest) (*pb.AuthDisableResponse, error) {
	return propose[*pb.AuthDisableResponse](ctx, s.service, &pb.InternalRaftRequest{AuthDisable: r})
}

func (s *authService) AuthStatus(ctx context.Context, r *pb.AuthStatusRequest) (*pb.AuthStatusResponse, error) {
	return propose[*pb.AuthStatusResponse](ctx, s.service, &pb.InternalRaftRequest{AuthStatus: r})
}

// checkName returns an error if the name of a new user or role is too long. Apply refuses such a name, too, but a member that
// runs etcd would exit.
func checkName(name string) error {
	if len(name) > schema.MaxKeyBytes {
		return auth.ErrNameTooLong
	}
	return nil
}

// UserAdd replaces the password with its hash before the command is proposed. A hash sent by the client is ignored, as in etcd.
func (s *authService) UserAdd(ctx context.Context, r *pb.AuthUserAddRequest) (*pb.AuthUserAddResponse, error) {
	if err := checkName(r.Name); err != nil {
		return nil, err
	}
	if !r.Options.GetNoPassword() {
		hashed, err := s.hash(ctx, r.Password)
		if err != nil {
			return nil, err
		}
		r.HashedPassword = hashed
	}
	r.Password = ""
	return propose[*pb.AuthUserAddResponse](ctx, s.service, &pb.InternalRaftRequest{AuthUserAdd: r})
}

// UserChangePassword uses the hash sent by the client if there is no password, as in etcd.
func (s *authService) UserChangePassword(
	ctx context.Context, r *pb.AuthUserChangePasswordRequest,
) (*pb.AuthUserChangePasswordResponse, error) {
	if r.Password != "" {
		hashed, err := s.hash(ctx, r.Password)
		if err != nil {
			return nil, err
		}
		r.HashedPassword, r.Password = hashed, ""
	}
	command := &pb.InternalRaftRequest{AuthUserChangePassword: r}
	return propose[*pb.AuthUserChangePasswordResponse](ctx, s.service, command)
}

// hash returns the hash of a password. Hashing is slow, so callers without the role root are refused first.
func (s *authService) hash(ctx context.Context, password string) (string, error) {
	if err := s.requireRoot(ctx); err != nil {
		return "", err
	}
	return s.Self.Auth.Hash(ctx, password)
}

func (s *authService) UserGet(ctx context.Context, r *pb.AuthUserGetRequest) (*pb.AuthUserGetResponse, error) {
	return propose[*pb.AuthUserGetResponse](ctx, s.service, &pb.InternalRaftRequest{AuthUserGet: r})
}

func (s *authService) UserList(ctx context.Context, r *pb.AuthUserListRequest) (*pb.AuthUserListResponse, error) {
	return propose[*pb.AuthUserListResponse](ctx, s.service, &pb.InternalRaftRequest{AuthUserList: r})
}

func (s *authService) UserDelete(ctx context.Context, r *pb.AuthUserDeleteRequest) (*pb.AuthUserDeleteResponse, error) {
	return propose[*pb.AuthUserDeleteResponse](ctx, s.service, &pb.InternalRaftRequest{AuthUserDelete: r})
}

func (s *authService) UserGrantRole(
	ctx context.Context, r *pb.AuthUserGrantRoleRequest,
) (*pb.AuthUserGrantRoleResponse, error) {
	return propose[*pb.AuthUserGrantRoleResponse](ctx, s.service, &pb.InternalRaftRequest{AuthUserGrantRole: r})
}

func (s *authService) UserRevokeRole(
	ctx context.Context, r *pb.AuthUserRevokeRoleRequest,
) (*pb.AuthUserRevokeRoleResponse, error) {
	return propose[*pb.AuthUserRevokeRoleResponse](ctx, s.service, &pb.InternalRaftRequest{AuthUserRevokeRole: r})
}

func (s *authService) RoleAdd(ctx context.Context, r *pb.AuthRoleAddRequest) (*pb.AuthRoleAddResponse, error) {
	if err := checkName(r.Name); err != nil {
		return nil, err
	}
	return propose[*pb.AuthRoleAddResponse](ctx, s.service, &pb.InternalRaftRequest{AuthRoleAdd: r})
}

func (s *authService) RoleGet(ctx context.Context, r *pb.AuthRoleGetRequest) (*pb.AuthRoleGetResponse, error) {
	return propose[*pb.AuthRoleGetResponse](ctx, s.service, &pb.InternalRaftRequest{AuthRoleGet: r})
}

func (s *authService) RoleList(ctx context.Context, r *pb.AuthRoleListRequest) (*pb.AuthRoleListResponse, error) {
	return propose[*pb.AuthRoleListResponse](ctx, s.service, &pb.InternalRaftRequest{AuthRoleList: r})
}

func (s *authService) RoleDelete(ctx context.Context, r *pb.AuthRoleDeleteRequest) (*pb.AuthRoleDeleteResponse, error) {
	return propose[*pb.AuthRoleDeleteResponse](ctx, s.service, &pb.InternalRaftRequest{AuthRoleDelete: r})
}

// RoleGrantPermission replaces the permission of a role for a range. Apply sometimes keeps the old permission next to the new one, as etcd
// does, and cannot be changed, because members of all releases must agree. If the old one allows more, two further commands remove it.
func (s *authService) RoleGrantPermission(
	ctx context.Context, r *pb.AuthRoleGrantPermissionRequest,
) (*pb.AuthRoleGrantPermissionResponse, error) {
	grant := func() (*pb.AuthRoleGrantPermissionResponse, error) {
		command := &pb.InternalRaftRequest{AuthRoleGrantPermission: r}
		return propose[*pb.AuthRoleGrantPermissionResponse](ctx, s.service, command)
	}
	response, err := grant()
	if err != nil || s.Like.KeepsOldPermission() || !s.Self.Auth.Exceeds(r.Name, r.Perm) {
		return response, err
	}
	_, err = s.RoleRevokePermission(ctx, &pb.AuthRoleRevokePermissionRequest{Role: r.Name, Key: r.Perm.Key, RangeEnd: r.Perm.RangeEnd})
	if err != nil && !errors.Is(err, auth.ErrPermissionMissing) { // another call may have revoked it
		return nil, err
	}
	return grant()
}

func (s *authService) RoleRevokePermission(
	ctx context.Context, r *pb.AuthRoleRevokePermissionRequest,
) (*pb.AuthRoleRevokePermissionResponse, error) {
	command := &pb.InternalRaftRequest{AuthRoleRevokePermission: r}
	return propose[*pb.AuthRoleRevokePermissionResponse](ctx, s.service, command)
}
