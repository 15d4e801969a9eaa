package wide

import (
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

var authCalls = []operation{
	{"auth enable", small | durable, func(t *trial) {
		must(t.timed.AuthEnable(t.ctx, &pb.AuthEnableRequest{}))
		t.disableAuth()
	}},
	{"auth disable", small | durable, func(t *trial) {
		t.enableAuth()
		must(t.timed.AuthDisable(t.ctx, &pb.AuthDisableRequest{}))
		t.wantNoAuth()
	}},
	{"auth status", small | roles, func(t *trial) {
		want(must(t.timed.AuthStatus(t.ctx, &pb.AuthStatusRequest{})).Enabled, t.place == roles)
	}},
	{"authenticate", roles | withPassword, func(t *trial) {
		r := must(t.timed.Authenticate(t.ctx, &pb.AuthenticateRequest{Name: app, Password: password}))
		want(r.Token != "", true)
	}},
	{"user add", small | roles | durable | withPassword, func(t *trial) {
		name := t.freshName()
		must(t.timed.UserAdd(t.ctx, &pb.AuthUserAddRequest{Name: name, Password: password}))
		t.deleteUser(name)
	}},
	{"user get", small | roles, func(t *trial) {
		want(len(must(t.timed.UserGet(t.ctx, &pb.AuthUserGetRequest{Name: app})).Roles), 1+t.roleCount/5)
	}},
	{"user list", small | roles, func(t *trial) {
		want(len(must(t.timed.UserList(t.ctx, &pb.AuthUserListRequest{})).Users), 2+t.roleCount/10)
	}},
	{"user delete", small | roles | durable, func(t *trial) {
		must(t.timed.UserDelete(t.ctx, &pb.AuthUserDeleteRequest{Name: t.addUser(t.freshName())}))
		want(len(must(t.plain.UserList(t.ctx, &pb.AuthUserListRequest{})).Users), 2+t.roleCount/10)
	}},
	{"user change password", roles | durable | withPassword, func(t *trial) {
		must(t.timed.UserChangePassword(t.ctx, &pb.AuthUserChangePasswordRequest{Name: app, Password: password}))
		t.clock.settle()
		t.logIn(app)
	}},
	{"user grant role", small | roles | durable, func(t *trial) {
		must(t.timed.UserGrantRole(t.ctx, &pb.AuthUserGrantRoleRequest{User: app, Role: t.spareRole()}))
		t.revokeRole(t.spareRole())
	}},
	{"user revoke role", small | roles | durable, func(t *trial) {
		t.grantRole(t.spareRole())
		must(t.timed.UserRevokeRole(t.ctx, &pb.AuthUserRevokeRoleRequest{Name: app, Role: t.spareRole()}))
		want(len(must(t.plain.UserGet(t.ctx, &pb.AuthUserGetRequest{Name: app})).Roles), 1+t.roleCount/5)
	}},
	{"role add", small | roles | durable, func(t *trial) {
		name := t.freshName()
		must(t.timed.RoleAdd(t.ctx, &pb.AuthRoleAddRequest{Name: name}))
		t.deleteRole(name)
	}},
	{"role get", small | roles, func(t *trial) {
		want(len(must(t.timed.RoleGet(t.ctx, &pb.AuthRoleGetRequest{Role: app})).Perm), 2)
	}},
	{"role list", small | roles, func(t *trial) {
		want(len(must(t.timed.RoleList(t.ctx, &pb.AuthRoleListRequest{})).Roles), 2+t.roleCount)
	}},
	{"role delete", small | roles | durable, func(t *trial) {
		must(t.timed.RoleDelete(t.ctx, &pb.AuthRoleDeleteRequest{Role: t.addRole(t.freshName())}))
		want(len(must(t.plain.RoleList(t.ctx, &pb.AuthRoleListRequest{})).Roles), 2+t.roleCount)
	}},
	{"role grant permission", small | roles | durable, func(t *trial) {
		role := t.addRole(t.freshName())
		must(t.timed.RoleGrantPermission(t.ctx, permit(role, stored)))
		want(t.permissionsOf(role), 1)
		t.deleteRole(role)
	}},
	{"role revoke permission", small | roles | durable, func(t *trial) {
		role := t.addRole(t.freshName(), stored)
		r := &pb.AuthRoleRevokePermissionRequest{Role: role, Key: []byte(stored), RangeEnd: end(stored)}
		must(t.timed.RoleRevokePermission(t.ctx, r))
		want(t.permissionsOf(role), 0)
		t.deleteRole(role)
	}},
	{"get after a change of a role", roles, func(t *trial) {
		t.grantRole(t.spareRole())
		t.get(&pb.RangeRequest{})
		t.revokeRole(t.spareRole())
	}},
}

var authCommands = []operation{
	{"auth enable", small | durable, func(t *trial) {
		t.ctl("auth", "enable").prints("Enabled")
		t.disableAuth()
	}},
	{"auth disable", small | durable | withPassword, func(t *trial) {
		t.enableAuth()
		t.ctl("auth", "disable").prints("Disabled")
		t.wantNoAuth()
	}},
	{"auth status", small, func(t *trial) { t.ctl("auth", "status").prints("Status: false") }},
	{"user add", small | durable | withPassword, func(t *trial) {
		name := t.freshName()
		t.ctl("user", "add", name, "--new-user-password", password).prints("created")
		t.deleteUser(name)
	}},
	{"user get", small | roles, func(t *trial) { t.ctl("user", "get", app, "--detail").prints("shared/1/") }},
	{"user list", small, func(t *trial) { want(countLines(t.ctl("user", "list").run()), 2+t.roleCount/10) }},
	{"user delete", small | durable, func(t *trial) {
		t.ctl("user", "delete", t.addUser(t.freshName())).prints("deleted")
	}},
	{"user passwd", small | durable | withPassword, func(t *trial) {
		t.ctl("user", "passwd", app, "--interactive=false").withInput(password + "\n").prints("updated")
	}},
	{"user grant-role", small | durable, func(t *trial) {
		t.ctl("user", "grant-role", app, t.spareRole()).prints("granted")
		t.revokeRole(t.spareRole())
	}},
	{"user revoke-role", small | durable, func(t *trial) {
		t.grantRole(t.spareRole())
		t.ctl("user", "revoke-role", app, t.spareRole()).prints("revoked")
	}},
	{"role add", small | durable, func(t *trial) {
		name := t.freshName()
		t.ctl("role", "add", name).prints("created")
		t.deleteRole(name)
	}},
	{"role get", small, func(t *trial) { t.ctl("role", "get", app).prints(stored) }},
	{"role list", small | roles, func(t *trial) { want(countLines(t.ctl("role", "list").run()), 2+t.roleCount) }},
	{"role delete", small | durable, func(t *trial) {
		t.ctl("role", "delete", t.addRole(t.freshName())).prints("deleted")
	}},
	{"role grant-permission", small | durable, func(t *trial) {
		role := t.addRole(t.freshName())
		t.ctl("role", "grant-permission", role, "read", stored, "--prefix").prints("updated")
		t.deleteRole(role)
	}},
	{"role revoke-permission", small | durable, func(t *trial) {
		role := t.addRole(t.freshName(), stored)
		t.ctl("role", "revoke-permission", role, stored, "--prefix").prints("revoked")
		t.deleteRole(role)
	}},
}

func (t *trial) enableAuth() {
	must(t.plain.AuthEnable(t.ctx, &pb.AuthEnableRequest{}))
	t.logIn(root)
}

func (t *trial) wantNoAuth() {
	clear(t.tokens)
	want(must(t.plain.AuthStatus(t.ctx, &pb.AuthStatusRequest{})).Enabled, false)
}
