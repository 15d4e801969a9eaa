package wide

import (
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

var clusterCalls = []operation{
	{"status", small | large | three, func(t *trial) {
		want(must(t.timed.Status(t.ctx, &pb.StatusRequest{})).DbSize > 0, true)
	}},
	{"hash", small | large, func(t *trial) { want(must(t.timed.Hash(t.ctx, &pb.HashRequest{})).Hash != 0, true) }},
	{"hash of the keys", small | large, func(t *trial) {
		revision := t.write(t.fresh(), 1, noLease) // a member may remember the hash of an earlier one
		want(must(t.timed.HashKV(t.ctx, &pb.HashKVRequest{Revision: revision})).HashRevision, revision)
	}},
	{"snapshot", small | secure, (*trial).snapshot},
	{"snapshot", large | notOverHTTP, (*trial).snapshot},
	{"defragment", small | three | durable, (*trial).defragment},
	{"defragment", large | notOverHTTP | durable, (*trial).defragment},
	{"alarm list", small | three, func(t *trial) {
		want(len(must(t.timed.Alarm(t.ctx, &pb.AlarmRequest{})).Alarms), 0)
	}},
	{"alarm disarm", small | durable, func(t *trial) {
		r := t.raiseAlarm()
		r.Action = pb.AlarmRequest_DEACTIVATE
		only(must(t.timed.Alarm(t.ctx, r)).Alarms)
	}},
	{"downgrade validate", small, func(t *trial) {
		r := must(t.timed.Downgrade(t.ctx, &pb.DowngradeRequest{Version: "3.6"}))
		wantText(r.Version, "3.7")
	}},
	{"move leader", three, func(t *trial) {
		t.lead(0)
		target := t.memberID(1)
		must(t.timed.MoveLeader(t.ctx, &pb.MoveLeaderRequest{TargetID: target}))
		t.clock.settle()
		t.awaitLeader(target)
	}},
	{"member list", small | three, func(t *trial) {
		r := must(t.timed.MemberList(t.ctx, &pb.MemberListRequest{Linearizable: true}))
		want(len(r.Members), len(t.members))
	}},
	{"member add", small | durable, func(t *trial) {
		must(t.timed.MemberAdd(t.ctx, &pb.MemberAddRequest{PeerURLs: []string{t.newPeerURL()}, IsLearner: true}))
		t.removeLearner()
	}},
	{"member update", small | durable, func(t *trial) {
		r := &pb.MemberUpdateRequest{ID: t.addLearner(), PeerURLs: []string{t.newPeerURL()}}
		want(len(must(t.timed.MemberUpdate(t.ctx, r)).Members), 2)
		t.removeLearner()
	}},
	{"member remove", small | durable, func(t *trial) {
		only(must(t.timed.MemberRemove(t.ctx, &pb.MemberRemoveRequest{ID: t.addLearner()})).Members)
	}},
}

func (t *trial) snapshot() {
	size := 0
	drain(must(t.timed.Snapshot(t.ctx, &pb.SnapshotRequest{})), func(r *pb.SnapshotResponse) { size += len(r.Blob) })
	want(size%512, 32) // whole pages and a SHA-256
	want(size > 25*len(t.keys), true)
}

func (t *trial) defragment() {
	must(t.timed.Defragment(t.ctx, &pb.DefragmentRequest{}))
	want(t.count([]byte(stored)), len(t.keys))
}

var pages = []operation{
	{"/metrics", small | large | three | leases, func(t *trial) {
		wantText(t.page("/metrics"), "etcd_server_has_leader 1")
	}},
	{"/health", small | three, func(t *trial) { wantText(t.page("/health"), `"health":"true"`) }},
	{"/livez", small, func(t *trial) { wantText(t.page("/livez"), "ok") }},
	{"/readyz", small | three, func(t *trial) { wantText(t.page("/readyz"), "ok") }},
	{"/version", small, func(t *trial) { wantText(t.page("/version"), `"etcdserver"`) }},
}
