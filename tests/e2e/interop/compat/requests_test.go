package compat

import (
	"bytes"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// anything returns a step of any kind, except for enabling authentication.
func (g *generator) anything(o *officer) step {
	st := step{member: g.IntN(g.members)}
	if g.oneIn(400) {
		act := g.slowStep()
		act.member = st.member
		return act
	}
	switch n := g.IntN(1000); {
	case n >= 10 && n < 680 && g.burst == 0:
		st.req = g.request()
	case n < 680:
		q := g.queued()
		q.member = st.member
		return g.overJSON(q)
	case n < 720:
		st.req, st.method = g.ranged(), rangeStream
	case n < 765:
		return g.watch("", 4)
	case n < 770:
		act := g.watchJSON()
		act.member = st.member
		return act
	case n < 860:
		st.req = g.operation()
	case n < 910:
		if st.req = o.order(); proto.Equal(st.req, &pb.AuthEnableRequest{}) {
			st.req = o.question()
		}
	case n < 930:
		st.req = &pb.AuthenticateRequest{Name: o.user(), Password: o.password()}
	case n < 940:
		st.req = g.huge()
	case n < 970:
		st.req = g.wrong()
	case n < 990:
		st.method, st.raw = g.malformed()
	default:
		st.json = asJSON
		st.method, st.raw = g.malformedJSON()
	}
	if g.members > 1 {
		linearize(st.req)
	}
	return g.overJSON(st)
}

// slowStep returns a step that takes a long time.
func (g *generator) slowStep() step {
	if g.members > 1 && !g.oneIn(3) {
		return step{act: moveLeader{to: g.IntN(g.members)}}
	}
	return g.expiry()
}

// operated returns a step for clusters under administration: members are added and removed, the leader moves, the quota
// is exceeded, a downgrade is enabled. All requests are well-formed.
func (g *generator) operated(o *officer) step {
	g.orderly = true
	st := step{member: g.IntN(g.members)}
	switch n := g.IntN(1000); {
	case n < 2:
		st.act = downgrade{target: "3.6.0"}
	case n < 5:
		st.act = fillUp{}
	case n < 12:
		member := st.member
		st = g.slowStep()
		st.member = member
	case n >= 22 && n < 740 && g.burst == 0:
		st.req = g.request()
	case n >= 740 && n < 800:
		return g.watch("", 4)
	case n < 800:
		q := g.queued()
		q.member = st.member
		return g.overJSON(q)
	default:
		st.req = g.membership()
	}
	linearize(st.req)
	return g.overJSON(st)
}

// membership returns a request about members that are added but never started. The generator never risks the quorum.
func (g *generator) membership() proto.Message {
	added := []uint64{addedMember, addedMember, addedBefore, 4711, 0}[g.IntN(5)]
	switch n := g.IntN(12); {
	case n < 2:
		return &pb.MemberAddRequest{PeerURLs: g.url(), IsLearner: true}
	case n < 3:
		return &pb.MemberAddRequest{PeerURLs: g.url()}
	case n < 4:
		return &pb.MemberAddRequest{PeerURLs: [][]string{nil, {""}, {"127.0.0.1:1"}}[g.IntN(3)], IsLearner: g.oneIn(2)}
	case n < 7:
		return &pb.MemberRemoveRequest{ID: added}
	case n < 8:
		return &pb.MemberUpdateRequest{ID: added, PeerURLs: g.url()}
	case n < 9:
		return &pb.MemberPromoteRequest{ID: []uint64{added, 1, 2, 3}[g.IntN(4)]}
	case n < 10:
		return &pb.MemberListRequest{Linearizable: true}
	case n < 11:
		return &pb.StatusRequest{}
	}
	return g.alarm(pb.AlarmRequest_DEACTIVATE)
}

// overJSON sometimes turns the step into a JSON request.
func (g *generator) overJSON(st step) step {
	if st.req != nil && st.act == nil && st.method == "" && callOf(st).http != "" && g.oneIn(6) {
		st.json = 1 + g.IntN(2)
	}
	return st
}

// linearize makes a range request linearizable, so that the answer does not depend on the member.
func linearize(req proto.Message) {
	if r, ok := req.(*pb.RangeRequest); ok {
		r.Serializable = false
	}
}

// watch returns a request on one of the user's watch streams.
func (g *generator) watch(user string, streams int) step {
	n := g.IntN(streams)
	st := step{user: user, stream: n}
	for _, c := range user { // the number contains the user's name, so users never share a stream
		st.stream = st.stream*256 + int(c)
	}
	st.member = n % g.members
	r := &pb.WatchRequest{}
	switch n := g.IntN(20); {
	case n < 12:
		r.RequestUnion = &pb.WatchRequest_CreateRequest{CreateRequest: g.watcher()}
	case n < 18:
		r.RequestUnion = &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: int64(g.IntN(6))}}
	case n < 19:
		r.RequestUnion = &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}
	} // otherwise, the request stays empty, which stands for closing the stream
	st.req = r
	return st
}

func (g *generator) watcher() *pb.WatchCreateRequest {
	r := &pb.WatchCreateRequest{
		Key: g.key(), RangeEnd: g.end(), PrevKv: g.oneIn(2), Fragment: g.oneIn(3), ProgressNotify: g.oneIn(8),
		StartRevision: g.revision(),
	}
	if g.oneIn(8) {
		r.WatchId = int64(g.IntN(6))
	}
	if g.oneIn(20) {
		r.StartRevision = -1
	}
	r.RangeEnd = validEnd(r.Key, r.RangeEnd)
	for g.oneIn(4) {
		r.Filters = append(r.Filters, pb.WatchCreateRequest_FilterType(g.IntN(3)))
	}
	return r
}

// memberNumber returns a number that stands for a member ID in a request. Some of these numbers belong to no member.
func (g *generator) memberNumber() uint64 {
	return []uint64{1, addedMember, 4711, 0}[g.IntN(4)]
}

// url returns a valid URL that is almost certainly new. A member's ID is computed from its URL and the current second,
// so two members with the same URL could have the same ID in one cluster and different IDs in the other. Invalid URLs
// are not used, because etcd crashes when a member is updated to have one.
func (g *generator) url() []string {
	return []string{fmt.Sprintf("http://127.0.0.1:1/%d", g.Uint32())}
}

// operation returns an administrative request. With several members, it never moves the leader, because each cluster
// may have a different leader. It also never adds or removes a member, because the answer would depend on timing.
func (g *generator) operation() proto.Message {
	all := []func() proto.Message{
		func() proto.Message { return &pb.StatusRequest{} },
		func() proto.Message { return &pb.HashRequest{} },
		func() proto.Message { return &pb.MemberListRequest{Linearizable: true} },
		func() proto.Message { return &pb.LeaseLeasesRequest{} },
		func() proto.Message { return &pb.LeaseKeepAliveRequest{ID: 1000 + int64(g.IntN(7))} },
		func() proto.Message { return g.alarm(pb.AlarmRequest_GET) },
		func() proto.Message { return g.alarm(pb.AlarmRequest_ACTIVATE) },
		func() proto.Message { return g.alarm(pb.AlarmRequest_DEACTIVATE) },
		func() proto.Message { return g.alarm(pb.AlarmRequest_DEACTIVATE) },
		func() proto.Message { return g.alarm(pb.AlarmRequest_DEACTIVATE) },
		func() proto.Message {
			return &pb.MemberUpdateRequest{ID: 4711, PeerURLs: []string{"http://127.0.0.1:1"}}
		},
		func() proto.Message { return &pb.MemberPromoteRequest{ID: 4711} },
		func() proto.Message { return &pb.DefragmentRequest{} },
	}
	if g.members == 1 {
		all = append(all,
			func() proto.Message { return &pb.SnapshotRequest{} },
			func() proto.Message { return &pb.MoveLeaderRequest{TargetID: g.memberNumber()} },
			func() proto.Message { return &pb.MemberAddRequest{PeerURLs: g.url(), IsLearner: true} },
			func() proto.Message {
				return &pb.MemberAddRequest{PeerURLs: [][]string{nil, {""}, {"127.0.0.1:1"}}[g.IntN(3)]}
			},
			func() proto.Message { return &pb.MemberRemoveRequest{ID: []uint64{addedMember, 4711, 0}[g.IntN(3)]} },
			func() proto.Message { return &pb.MemberUpdateRequest{ID: addedMember, PeerURLs: g.url()} },
			func() proto.Message { return &pb.MemberPromoteRequest{ID: g.memberNumber()} },
		)
	}
	return all[g.IntN(len(all))]()
}

// alarm returns an alarm request, in most cases for the first member. It rarely raises an alarm, since most requests
// fail while one is raised.
func (g *generator) alarm(action pb.AlarmRequest_AlarmAction) proto.Message {
	r := &pb.AlarmRequest{Action: action, MemberID: 1, Alarm: pb.AlarmType(1 + g.IntN(2))}
	if action == pb.AlarmRequest_ACTIVATE && !g.oneIn(4) {
		r.Alarm = pb.AlarmType_NONE
	}
	if g.oneIn(5) && !g.orderly {
		r.Alarm = pb.AlarmType(g.IntN(5))
	}
	if action != pb.AlarmRequest_ACTIVATE && g.oneIn(5) {
		r.MemberID = g.memberNumber()
	}
	return r
}

// huge returns a request whose size is near or above a limit.
func (g *generator) huge() proto.Message {
	large := bytes.Repeat([]byte("x"), []int{100_000, 1_500_000, 1_572_850, 1_572_900, 2_097_100, 2_200_000}[g.IntN(6)])
	switch g.IntN(4) {
	case 0:
		return &pb.PutRequest{Key: large, Value: []byte("v")}
	case 1:
		return &pb.PutRequest{Key: []byte("k01"), Value: large}
	case 2:
		op := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("k02"), Value: large}}}
		return &pb.TxnRequest{Success: []*pb.RequestOp{op}}
	}
	r := &pb.TxnRequest{}
	for range 126 + g.IntN(5) {
		op := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("k03")}}}
		r.Failure = append(r.Failure, op)
	}
	return r
}

// wrong returns a well-formed message with invalid values. Unknown alarm actions are excluded, because they crash etcd.
func (g *generator) wrong() proto.Message {
	enum := int32([]int{-1, 9, 1 << 30}[g.IntN(3)])
	all := []proto.Message{
		&pb.RangeRequest{Key: []byte("k01"), SortOrder: pb.RangeRequest_SortOrder(enum)},
		&pb.RangeRequest{Key: []byte("k01"), SortTarget: pb.RangeRequest_SortTarget(enum)},
		&pb.RangeRequest{Key: []byte("k01"), Limit: -3, Revision: -7},
		&pb.RangeRequest{},
		&pb.PutRequest{}, &pb.PutRequest{Key: []byte("k01"), Value: []byte("v"), IgnoreValue: true},
		&pb.PutRequest{Key: []byte("k01"), Lease: 1000, IgnoreLease: true}, &pb.PutRequest{Key: []byte("k01"), Lease: -1},
		&pb.DeleteRangeRequest{RangeEnd: []byte{0}},
		&pb.TxnRequest{Success: []*pb.RequestOp{{}}},
		&pb.TxnRequest{Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{}}}},
		&pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{}}}},
		&pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{}}}},
		&pb.TxnRequest{Compare: []*pb.Compare{{}}},
		&pb.TxnRequest{Compare: []*pb.Compare{{Key: []byte("k01"), Result: pb.Compare_CompareResult(enum)}}},
		&pb.TxnRequest{Compare: []*pb.Compare{{Key: []byte("k01"), Target: pb.Compare_CompareTarget(enum)}}},
		&pb.CompactionRequest{Revision: -1}, &pb.CompactionRequest{Revision: 1 << 62},
		&pb.HashKVRequest{Revision: -1}, &pb.HashKVRequest{Revision: 1 << 62},
		&pb.LeaseGrantRequest{ID: 1000, TTL: 9_000_000_001}, &pb.LeaseGrantRequest{ID: 1000, TTL: 1 << 62},
		&pb.LeaseRevokeRequest{}, &pb.LeaseRevokeRequest{ID: -1}, &pb.LeaseTimeToLiveRequest{ID: -1},
		&pb.LeaseKeepAliveRequest{}, &pb.LeaseKeepAliveRequest{ID: -5},
		&pb.AlarmRequest{Alarm: pb.AlarmType(enum)},
		&pb.DowngradeRequest{Action: pb.DowngradeRequest_DowngradeAction(enum)},
		&pb.DowngradeRequest{Action: pb.DowngradeRequest_VALIDATE, Version: []string{"", "3.6", "3.5.0", "3.6.0", "3.7.0", "x", "4.0.0"}[g.IntN(7)]},
		&pb.DowngradeRequest{Action: pb.DowngradeRequest_ENABLE, Version: []string{"", "3.5.0", "3.7.0", "x", "4.0.0"}[g.IntN(5)]},
		&pb.AuthUserAddRequest{}, &pb.AuthUserGetRequest{}, &pb.AuthRoleGetRequest{}, &pb.AuthRoleGrantPermissionRequest{},
		&pb.AuthUserGrantRoleRequest{}, &pb.AuthUserAddRequest{Name: "u9", HashedPassword: "no base64"},
	}
	return all[g.IntN(len(all))]
}
