package wide

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/internal/tcpport"
	"github.com/upkeep-kv/upkeep/proto/authpb"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
)

// This file has the steps that several operations share. None of them runs the clock.

// someKey returns a stored key with its value, another one in each trial.
func (t *trial) someKey() (key, value []byte) {
	i := t.written[t.serial%len(t.written)]
	return []byte(t.keys[i]), t.values[i]
}

// someValue returns the value of someKey.
func (t *trial) someValue() []byte {
	_, value := t.someKey()
	return value
}

// span returns a request for a range with n stored keys, or with all if there are fewer, and their number.
func (t *trial) span(n int) (*pb.RangeRequest, int) {
	n = min(n, len(t.keys))
	first := (len(t.keys) - n) / 2
	return &pb.RangeRequest{Key: []byte(t.keys[first]), RangeEnd: []byte(t.keys[first+n-1] + "\x00")}, n
}

// allKeys completes a request, so that it reads all stored keys.
func allKeys(r *pb.RangeRequest) *pb.RangeRequest {
	r.Key = []byte(stored)
	r.RangeEnd = end(stored)
	return r
}

// fresh returns a new name. No key begins with it.
func (t *trial) fresh() []byte {
	t.serial++
	return fmt.Appendf(nil, "%s%08d/", scratch, t.serial)
}

// freshName returns a new name for a user, a role or a file.
func (t *trial) freshName() string {
	t.serial++
	return fmt.Sprint("fresh", t.serial)
}

// fill writes n keys with a fresh prefix, which it returns.
func (t *trial) fill(n int, lease int64) []byte {
	prefix := t.fresh()
	t.write(prefix, n, lease)
	return prefix
}

// write puts n keys with a prefix, and returns the last revision.
func (t *trial) write(prefix []byte, n int, lease int64) (revision int64) {
	for puts := range slices.Chunk(t.puts(prefix, n, lease), txnOps) {
		revision = must(t.plain.Txn(t.ctx, &pb.TxnRequest{Success: puts})).Header.Revision
	}
	return revision
}

func (t *trial) puts(prefix []byte, n int, lease int64) (puts []*pb.RequestOp) {
	for i := range n {
		puts = append(puts, opPut(fmt.Appendf(nil, "%s%d", prefix, i), t.values[i%len(t.values)], lease))
	}
	return puts
}

func opPut(key, value []byte, lease int64) *pb.RequestOp {
	put := &pb.PutRequest{Key: key, Value: value, Lease: lease}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}
}

func opGet(key []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key}}}
}

// count returns the number of keys with a prefix.
func (t *trial) count(prefix []byte) int {
	return int(must(t.plain.Range(t.ctx, &pb.RangeRequest{Key: prefix, RangeEnd: end(prefix), CountOnly: true})).Count)
}

// revisions is a range of revisions, with both ends.
type revisions struct{ first, last int64 }

// changedKeys is the number of keys that recentChanges writes.
const changedKeys = 700

// recentChanges returns the newest revisions of the store. They have written changedKeys of the stored keys again, with
// their old values, and have added as many keys that begin with scratch.
func (t *trial) recentChanges() revisions {
	if t.changed != (revisions{}) {
		return t.changed
	}
	puts := t.puts(t.fresh(), changedKeys, noLease)
	for _, i := range t.written[:changedKeys] {
		puts = append(puts, opPut([]byte(t.keys[i]), t.values[i], noLease))
	}
	t.changed.first = t.revision() + 1
	for part := range slices.Chunk(puts, 20) {
		t.changed.last = must(t.plain.Txn(t.ctx, &pb.TxnRequest{Success: part})).Header.Revision
	}
	return t.changed
}

// history returns the first revision of recentChanges for a watcher, after a random pause. etcd serves watchers that
// are behind every 100 ms. Without the pause, a trial would begin just after this, and wait longer than a user does.
func (t *trial) history() int64 {
	first := t.recentChanges().first
	time.Sleep(rand.N(100 * time.Millisecond))
	return first
}

// wantStored checks that a key-value pair has its stored value.
func (t *trial) wantStored(pair *mvccpb.KeyValue) {
	i, found := slices.BinarySearch(t.keys, string(pair.Key))
	want(found, true)
	want(string(pair.Value), string(t.values[i]))
}

func (t *trial) revision() int64 {
	return must(t.plain.Range(t.ctx, &pb.RangeRequest{Key: []byte(stored)})).Header.Revision
}

// watch opens a stream with one watcher, and waits for its confirmation.
func (t *trial) watch(through api, r *pb.WatchCreateRequest) pb.Watch_WatchClient {
	stream := must(through.Watch(t.ctx))
	check(stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}))
	confirmation := must(stream.Recv())
	want(confirmation.Created && !confirmation.Canceled, true)
	return stream
}

// wantEvents receives exactly n events.
func wantEvents(stream pb.Watch_WatchClient, n int) {
	got := 0
	for got < n {
		r := must(stream.Recv())
		want(r.Canceled, false)
		got += len(r.Events)
	}
	want(got, n)
}

// drain passes all messages of a stream to take.
func drain[T any](stream grpc.ServerStreamingClient[T], take func(*T)) {
	for {
		message, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return
		}
		take(must(message, err))
	}
}

func (t *trial) grant() int64 {
	return must(t.plain.LeaseGrant(t.ctx, &pb.LeaseGrantRequest{TTL: leaseSeconds})).ID
}

func (t *trial) revoke(lease int64) {
	must(t.plain.LeaseRevoke(t.ctx, &pb.LeaseRevokeRequest{ID: lease}))
}

// someLease returns a lease of the setting that has one key.
func (t *trial) someLease() int64 { return int64(bigLease + 1 + t.serial%(t.leaseCount-1)) }

// elect wins a fresh election with the value "first".
func (t *trial) elect() *v3electionpb.LeaderKey {
	campaign := &v3electionpb.CampaignRequest{Name: t.fresh(), Lease: t.someLease(), Value: []byte("first")}
	return must(t.plain.Campaign(t.ctx, campaign)).Leader
}

func (t *trial) status(member int) *pb.StatusResponse {
	return must(t.members[member].Status(t.as(t.ctx, root), &pb.StatusRequest{}))
}

func (t *trial) memberID(member int) uint64 { return t.status(member).Header.MemberId }

// lead makes a member the leader, and waits until all know it.
func (t *trial) lead(member int) {
	id := t.memberID(member)
	t.until(func() bool {
		for i, m := range t.members {
			if s := t.status(i); s.Leader == s.Header.MemberId && i != member {
				must(m.MoveLeader(t.ctx, &pb.MoveLeaderRequest{TargetID: id}))
			}
		}
		return t.status(member).Leader == id
	})
	t.awaitLeader(id)
}

func (t *trial) awaitLeader(id uint64) {
	for i := range t.members {
		t.until(func() bool { return t.status(i).Leader == id })
	}
	t.fill(1, noLease) // the first entry of the term is committed
}

// newPeerURL returns a URL for a member that never starts. The port stays reserved, because etcd derives the ID of a
// member from its URL and the current second, and refuses an ID that it has removed.
func (t *trial) newPeerURL() string {
	l := must(tcpport.Listen("tcp", "127.0.0.1:0"))
	t.listeners = append(t.listeners, l)
	go refuse(l)
	return "http://" + l.Addr().String()
}

// refuse closes all connections, until the listener is closed.
func refuse(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		conn.Close()
	}
}

func (t *trial) addLearner() uint64 {
	r := must(t.plain.MemberAdd(t.ctx, &pb.MemberAddRequest{PeerURLs: []string{t.newPeerURL()}, IsLearner: true}))
	return r.Member.ID
}

// removeLearner removes the learner, which must exist.
func (t *trial) removeLearner() {
	members := must(t.plain.MemberList(t.ctx, &pb.MemberListRequest{})).Members
	learner := only(slices.DeleteFunc(members, func(m *pb.Member) bool { return !m.IsLearner }))
	must(t.plain.MemberRemove(t.ctx, &pb.MemberRemoveRequest{ID: learner.ID}))
}

func (t *trial) raiseAlarm() *pb.AlarmRequest {
	r := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: t.memberID(0), Alarm: pb.AlarmType_NOSPACE}
	only(must(t.plain.Alarm(t.ctx, r)).Alarms)
	return r
}

// snapshotFile returns the path of a snapshot, which the first call saves.
func (t *trial) snapshotFile() string {
	if t.saved == "" {
		path := filepath.Join(t.dir, "snapshot.db")
		file := must(os.Create(path))
		defer file.Close()
		drain(must(t.plain.Snapshot(t.ctx, &pb.SnapshotRequest{})), func(r *pb.SnapshotResponse) {
			must(file.Write(r.Blob))
		})
		check(file.Sync())
		t.saved = path
	}
	return t.saved
}

// freshPath returns the path of a file that does not exist.
func (t *trial) freshPath() string { return filepath.Join(t.dir, t.freshName()) }

func (t *trial) logIn(user string) {
	r := must(t.members[0].Authenticate(t.ctx, &pb.AuthenticateRequest{Name: user, Password: password}))
	t.tokens[user] = r.Token
}

// disableAuth takes back an AuthEnable.
func (t *trial) disableAuth() {
	t.clock.settle()
	t.logIn(root)
	must(t.plain.AuthDisable(t.ctx, &pb.AuthDisableRequest{}))
	clear(t.tokens)
}

// addUser adds a user without a password, which spares the time of bcrypt.
func (t *trial) addUser(name string) string {
	options := &authpb.UserAddOptions{NoPassword: true}
	must(t.plain.UserAdd(t.ctx, &pb.AuthUserAddRequest{Name: name, Options: options}))
	return name
}

func (t *trial) deleteUser(name string) {
	must(t.plain.UserDelete(t.ctx, &pb.AuthUserDeleteRequest{Name: name}))
}

func (t *trial) addRole(name string, prefixes ...string) string {
	must(t.plain.RoleAdd(t.ctx, &pb.AuthRoleAddRequest{Name: name}))
	for _, prefix := range prefixes {
		must(t.plain.RoleGrantPermission(t.ctx, permit(name, prefix)))
	}
	return name
}

func (t *trial) deleteRole(name string) {
	must(t.plain.RoleDelete(t.ctx, &pb.AuthRoleDeleteRequest{Role: name}))
}

// grantRole and revokeRole change the user app.
func (t *trial) grantRole(role string) {
	must(t.plain.UserGrantRole(t.ctx, &pb.AuthUserGrantRoleRequest{User: app, Role: role}))
}

func (t *trial) revokeRole(role string) {
	must(t.plain.UserRevokeRole(t.ctx, &pb.AuthUserRevokeRoleRequest{Name: app, Role: role}))
}

// spareRole returns a role that the user app does not have.
func (t *trial) spareRole() string { return roleName(t.roleCount - 1) }

func (t *trial) permissionsOf(role string) int {
	return len(must(t.plain.RoleGet(t.ctx, &pb.AuthRoleGetRequest{Role: role})).Perm)
}
