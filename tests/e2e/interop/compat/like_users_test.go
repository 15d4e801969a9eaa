package compat

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"

	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
)

// This file has the scenarios for locks, elections and authentication.

// claim waits for a lock or for the leadership of an election.
type claim func(tr *trial, ctx context.Context, name string, lease int64) error

func (tr *trial) lock(ctx context.Context, name string, lease int64) error {
	return tr.nodes[0].conn.Invoke(ctx, "/v3lockpb.Lock/Lock", &v3lockpb.LockRequest{Name: []byte(name), Lease: lease}, &v3lockpb.LockResponse{})
}

func (tr *trial) campaign(ctx context.Context, name string, lease int64) error {
	request := &v3electionpb.CampaignRequest{Name: []byte(name), Lease: lease}
	return tr.nodes[0].conn.Invoke(ctx, "/v3electionpb.Election/Campaign", request, &v3electionpb.CampaignResponse{})
}

// contest is a queue in which the first lease holds, and the second one waits.
type contest struct {
	name          string
	first, second int64
	waiting       *pending
}

// contend returns when the second caller, whose context is ctx, waits.
func (tr *trial) contend(ctx context.Context, take claim) contest {
	n := tr.nodes[0]
	c := contest{first: tr.grant(n), second: tr.grant(n)}
	c.name = fmt.Sprint("queue", c.first)
	check(take(tr, tr.ctx, c.name, c.first))
	c.waiting = inBackground(func() string { return outcome(take(tr, ctx, c.name, c.second)) })
	tr.until("the second caller waits", func() bool { return tr.count(n, c.name) == 2 })
	return c
}

func lostPlace(take claim) func(*trial) string {
	return func(tr *trial) string {
		leases, c := tr.nodes[0].leases, tr.contend(tr.ctx, take)
		must(leases.LeaseRevoke(tr.ctx, &pb.LeaseRevokeRequest{ID: c.second}))
		before := tr.waits(c.waiting)
		must(leases.LeaseRevoke(tr.ctx, &pb.LeaseRevokeRequest{ID: c.first}))
		return before + ", then " + c.waiting.await()
	}
}

func abandonedLock(tr *trial) string {
	tr.becomeRoot()
	ctx, giveUp := context.WithCancel(tr.ctx)
	defer giveUp()
	c := tr.contend(ctx, (*trial).lock)
	giveUp()
	return fmt.Sprint("key deleted: ", tr.onlyUpkeep(moment, func() bool { return tr.count(tr.nodes[0], c.name) == 1 }))
}

// addRoot adds a user with the role root, whose password is its name.
func (tr *trial) addRoot(name string) {
	auth := tr.nodes[0].auth
	must(auth.UserAdd(tr.ctx, &pb.AuthUserAddRequest{Name: name, Password: name}))
	must(auth.UserGrantRole(tr.ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: "root"}))
}

func (*trial) logInAsRoot(ctx context.Context, n *node) error {
	return errorOf(n.auth.Authenticate(ctx, &pb.AuthenticateRequest{Name: "root", Password: "root"}))
}

// become makes the further calls of the scenario those of a user.
func (tr *trial) become(name string) {
	tr.useToken(must(tr.nodes[0].auth.Authenticate(tr.ctx, &pb.AuthenticateRequest{Name: name, Password: name})).Token)
}

func (tr *trial) useToken(token string) {
	tr.ctx = metadata.NewOutgoingContext(tr.ctx, metadata.Pairs("token", token))
}

// becomeRoot logs in as root, after enabling authentication if necessary.
func (tr *trial) becomeRoot() {
	tr.ctx = metadata.NewOutgoingContext(tr.ctx, nil)
	if n := tr.nodes[0]; tr.logInAsRoot(tr.ctx, n) != nil {
		tr.addRoot("root")
		must(n.auth.AuthEnable(tr.ctx, &pb.AuthEnableRequest{}))
	}
	tr.become("root")
}

func lowerPermissions(tr *trial) string {
	auth := tr.nodes[0].auth
	must(auth.RoleAdd(tr.ctx, &pb.AuthRoleAddRequest{Name: "r"}))
	for _, kind := range []authpb.Permission_Type{authpb.Permission_READWRITE, authpb.Permission_READ} {
		for _, end := range []string{"c", "z"} {
			permission := &authpb.Permission{PermType: kind, Key: []byte("a"), RangeEnd: []byte(end)}
			must(auth.RoleGrantPermission(tr.ctx, &pb.AuthRoleGrantPermissionRequest{Name: "r", Perm: permission}))
		}
	}
	granted := must(auth.RoleGet(tr.ctx, &pb.AuthRoleGetRequest{Role: "r"})).Perm
	return fmt.Sprint("may write: ", slices.ContainsFunc(granted, func(p *authpb.Permission) bool { return p.PermType == authpb.Permission_READWRITE }))
}

// tokenFromTheFuture sends a token like those that clients still have after a restore.
func tokenFromTheFuture(tr *trial) string {
	tr.becomeRoot()
	tr.useToken("abcdefghijklmnop.1000000")
	return tr.waits(tr.send((*trial).get, tr.nodes[0]))
}

func watcherOfDeletedUser(tr *trial) string {
	n := tr.nodes[0]
	tr.becomeRoot()
	tr.addRoot("former")
	tr.become("former")
	w := tr.watch(n, &pb.WatchCreateRequest{Key: []byte("secret")})
	tr.becomeRoot()
	must(n.auth.UserDelete(tr.ctx, &pb.AuthUserDeleteRequest{Name: "former"}))
	tr.put(n, "secret", 1)
	return w.next()
}

func tokenAfterRestart(tr *trial) string {
	n := tr.nodes[0]
	tr.becomeRoot()
	tr.put(n, "k", 1)
	n.Stop()
	n.Restart()
	old := outcome(tr.get(tr.ctx, n))
	tr.becomeRoot()
	return old + "; after a new login: " + outcome(tr.get(tr.ctx, n))
}

// tokenOnIdleMember uses a token on one member for twice its TTL, and then on the other one. A pause of the machine can let a token expire
// too early or too late.
func tokenOnIdleMember(tr *trial) string {
	return tr.settled(badToken, func() string {
		tr.becomeRoot()
		if within(4*time.Second, func() bool { return tr.get(tr.ctx, tr.nodes[0]) != nil }) {
			return "expired while in use"
		}
		return outcome(tr.get(tr.ctx, tr.nodes[1]))
	})
}
