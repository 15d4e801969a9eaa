package wide

import (
	"fmt"
	"slices"
	"sync"

	"github.com/upkeep-kv/upkeep/proto/authpb"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// places is a set of settings, with marks.
type places int

const (
	small places = 1 << iota
	large
	three // the client's member is a follower
	secure
	roles // authentication is enabled
	leases

	// notOverHTTP marks a call that has no path, that needs a dialog, or that takes seconds in the large store.
	notOverHTTP
	// durable marks an operation whose change must be on the disk before its answer.
	durable
	// withPassword marks an operation that sets or checks a password.
	withPassword

	everywhere = small | large | three | secure | roles | leases
)

// setting is a cluster with its data.
type setting struct {
	place places
	name  string
}

// The large store has most of the slow operations. It comes first, so that the others can share the remaining time.
var settings = []setting{
	{large, "large"}, {small, "small"}, {three, "three members"},
	{secure, "TLS"}, {roles, "many roles"}, {leases, "many leases"},
}

// The following methods take the number of keys in the large store.

func (s setting) keys(most int) int {
	if s.place == large {
		return most
	}
	return min(1000, most)
}

func (s setting) roles(most int) int {
	if s.place == roles {
		return max(10, most/400)
	}
	return 10
}

func (s setting) leases(most int) (count, keysOfBigLease int) {
	if s.place == leases {
		return most / 10, most / 4
	}
	return 10, 10
}

func (s setting) members() int {
	if s.place == three {
		return 3
	}
	return 1
}

const (
	// The leases of a setting have the IDs from 1 on. bigLease is the one with many keys.
	noLease, bigLease = 0, 1
	leaseSeconds      = 3600

	// The user app has a fifth of the roles, and may access stored and scratch.
	root, app = "root", "app"
	password  = "benchmark"

	// txnOps is the default of --max-txn-ops.
	txnOps = 128
)

// load writes the data of the setting.
func (t *trial) load() {
	for positions := range slices.Chunk(t.written, 100) {
		var puts []*pb.RequestOp
		for _, i := range positions {
			puts = append(puts, opPut([]byte(t.keys[i]), t.values[i], noLease))
		}
		must(t.plain.Txn(t.ctx, &pb.TxnRequest{Success: puts}))
	}
	t.loadLeases()
	t.loadUsers()
	if t.place == three {
		t.lead(1)
	}
}

func (t *trial) loadLeases() {
	const writers = 50
	var (
		all      sync.WaitGroup
		failures [writers]error
	)
	for w := range writers {
		all.Go(func() {
			failures[w] = catch(func() {
				for id := int64(1 + w); id <= int64(t.leaseCount); id += writers {
					must(t.members[0].LeaseGrant(t.ctx, &pb.LeaseGrantRequest{ID: id, TTL: leaseSeconds}))
					if id != bigLease {
						key := fmt.Appendf(nil, "sessions/%d", id)
						must(t.members[0].Put(t.ctx, &pb.PutRequest{Key: key, Value: key, Lease: id}))
					}
				}
			})
		})
	}
	all.Wait()
	for _, err := range failures {
		check(err)
	}
	t.write([]byte("leased/"), t.keysOfBigLease, bigLease)
}

func (t *trial) loadUsers() {
	grant := func(user, role string) {
		must(t.plain.UserGrantRole(t.ctx, &pb.AuthUserGrantRoleRequest{User: user, Role: role}))
	}
	for i := range t.roleCount {
		t.addRole(roleName(i), fmt.Sprintf("teams/%d/", i), fmt.Sprintf("shared/%d/", i%20))
	}
	for i := range t.roleCount / 10 {
		user := fmt.Sprint("user", i)
		t.addUser(user)
		for j := range 3 {
			grant(user, roleName(10*i+j))
		}
	}
	t.addRole(root)
	t.addRole(app, stored, scratch)
	for _, user := range []string{root, app} {
		must(t.plain.UserAdd(t.ctx, &pb.AuthUserAddRequest{Name: user, Password: password}))
		grant(user, user)
	}
	for i := range t.roleCount / 5 {
		grant(app, roleName(i))
	}
	if t.place == roles {
		must(t.plain.AuthEnable(t.ctx, &pb.AuthEnableRequest{}))
		t.logIn(root)
		t.logIn(app)
	}
}

func roleName(i int) string { return fmt.Sprint("role", i) }

func permit(role, prefix string) *pb.AuthRoleGrantPermissionRequest {
	p := &authpb.Permission{PermType: authpb.Permission_READWRITE, Key: []byte(prefix), RangeEnd: end(prefix)}
	return &pb.AuthRoleGrantPermissionRequest{Name: role, Perm: p}
}

// tidy removes what an operation has left. The large store keeps its history, which is small beside its keys, and
// takes etcd seconds to compact.
func (t *trial) tidy() {
	if t.place == three {
		t.lead(1) // after an election, one program could serve the client from its leader
	}
	r := must(t.plain.DeleteRange(t.ctx, &pb.DeleteRangeRequest{Key: []byte(scratch), RangeEnd: end(scratch)}))
	if r.Deleted > 0 && t.place != large {
		must(t.plain.Compact(t.ctx, &pb.CompactionRequest{Revision: r.Header.Revision, Physical: true}))
		must(t.plain.Defragment(t.ctx, &pb.DefragmentRequest{}))
	}
	t.changed = revisions{}
}
