package metrics

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// secret is the value of all keys, and the password. It must never appear in the log.
const secret = "swordfish"

// scenariosOfRequests returns the scenarios that need only one member.
func scenariosOfRequests() []scenario {
	return []scenario{
		{name: "writes", play: writes},
		{name: "transactions", play: transactions},
		{name: "reads", play: reads},
		{name: "a range as a stream", play: rangeStream},
		{name: "leases", play: leases},
		{name: "refused requests", play: refusedRequests},
		{name: "users", play: users},
	}
}

func scenariosOfCluster() []scenario {
	indexes := []string{"etcd_server_proposals_committed_total", "etcd_server_proposals_applied_total"}
	// withoutEntry is for requests that go through the log only in etcd.
	withoutEntry := append([]string{"etcd_server_apply_duration_seconds", "etcd_server_request_duration_seconds"},
		indexes...)
	return append(scenariosOfRequests(), []scenario{
		{name: "concurrent writes", play: concurrentWrites, differs: indexes},
		{name: "a megabyte of data", play: bulk},
		{name: "watches", play: watches, differs: []string{
			"etcd_debugging_server_watch_send_loop_control_stream_duration_seconds",
			"etcd_debugging_server_watch_send_loop_progress_duration_seconds",
			"etcd_debugging_server_watch_send_loop_watch_stream_duration_seconds",
			"etcd_debugging_server_watch_send_loop_watch_stream_duration_per_event_seconds",
		}},
		{name: "the end of watches", play: func(s *side) { s.endWatches() }},
		{name: "a lease expires", play: expiry},
		{name: "compaction", play: compaction, differs: []string{"etcd_mvcc_range_total"}},
		{
			name: "defragmentation", play: defragmentation,
			differs: []string{"etcd_network_client_grpc_sent_bytes_total"},
		},
		{name: "hashes", play: hashes},
		{name: "a snapshot", play: snapshot, differs: []string{"grpc_server_msg_sent_total"}},
		{name: "health checks", play: healthChecks},
		{name: "a list of alarms", play: func(s *side) { s.ok(s.client.AlarmList(s.ctx)) }, differs: withoutEntry},
		{name: "NOSPACE", play: noSpace},
		{name: "a write during NOSPACE", play: putInVain, differs: withoutEntry},
		{name: "the end of NOSPACE", play: disarm},
		{name: "a transfer of leadership", play: transfer},
		{name: "a lost member", play: lostMember, outage: true},
		{name: "a state transfer", play: stateTransfer, outage: true},
		{name: "a learner", play: learner, outage: true},
		{name: "a lost leader", play: lostLeader, anyLeader: true, outage: true},
		{name: "a lost majority", play: lostMajority, anyLeader: true, outage: true},
	}...)
}

func writes(s *side) {
	for _, key := range []string{"a", "b", "c/1", "c/2", "c/3", "d"} {
		s.ok(s.client.Put(s.ctx, key, secret))
	}
	s.ok(s.client.Put(s.ctx, "a", secret, clientv3.WithPrevKV()))
	s.ok(s.client.Put(s.ctx, "a", "", clientv3.WithIgnoreValue()))
	s.ok(s.client.Delete(s.ctx, "c/1", clientv3.WithPrevKV()))
	s.ok(s.client.Delete(s.ctx, "c/", clientv3.WithPrefix()))
	s.ok(s.client.Delete(s.ctx, "missing"))
}

var (
	holds = clientv3.Compare(clientv3.Value("a"), "=", secret)
	fails = clientv3.Compare(clientv3.ModRevision("a"), "=", 0)
	put   = clientv3.OpPut("b", secret)
	get   = clientv3.OpGet("a")
)

func transactions(s *side) {
	nested := clientv3.OpTxn([]clientv3.Cmp{holds}, []clientv3.Op{put, get}, nil)
	s.ok(s.client.Txn(s.ctx).If(holds).Then(put).Else(get).Commit())
	s.ok(s.client.Txn(s.ctx).If(fails, holds).Then(put).Else(get).Commit())
	s.ok(s.client.Txn(s.ctx).If(holds, holds).Then(clientv3.OpPut("b", secret, clientv3.WithPrevKV())).Commit())
	s.ok(s.client.Txn(s.ctx).Then(nested, clientv3.OpDelete("missing", clientv3.WithPrevKV())).Commit())
}

func reads(s *side) {
	s.ok(s.client.Get(s.ctx, "a"))
	s.ok(s.client.Get(s.ctx, "a", clientv3.WithSerializable(), clientv3.WithRev(2)))
	s.ok(s.client.Get(s.ctx, "a", clientv3.WithFromKey(), clientv3.WithLimit(2)))
	s.ok(s.client.Get(s.ctx, "a", clientv3.WithFromKey(), clientv3.WithCountOnly()))
	s.ok(s.client.Get(s.ctx, "a", clientv3.WithFromKey(),
		clientv3.WithSort(clientv3.SortByValue, clientv3.SortDescend)))
	s.ok(s.client.Txn(s.ctx).Then(get).Commit())
	s.ok(s.client.Txn(s.ctx).If(holds).Then(get, get).Commit())
	s.ok(s.client.Txn(s.ctx).If(fails, holds).Then(get).Commit())
}

// drain receives all messages of a stream.
func drain[T any](s *side, receive func() (T, error)) {
	for {
		message, err := receive()
		if err == io.EOF {
			return
		}
		s.ok(message, err)
	}
}

func rangeStream(s *side) {
	request := &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("z")}
	stream, err := pb.NewKVClient(s.client.ActiveConnection()).RangeStream(s.ctx, request)
	s.ok(stream, err)
	drain(s, stream.Recv)
}

// grant grants a lease. Its ID is chosen here, so that it is the same on both sides.
func (s *side) grant(id clientv3.LeaseID, ttl int64) (*pb.LeaseGrantResponse, error) {
	request := &pb.LeaseGrantRequest{ID: int64(id), TTL: ttl}
	return pb.NewLeaseClient(s.client.ActiveConnection()).LeaseGrant(s.ctx, request)
}

func leases(s *side) {
	const id = 7
	s.ok(s.grant(id, 1000))
	s.ok(s.client.Put(s.ctx, "leased/1", secret, clientv3.WithLease(id)))
	s.ok(s.client.Put(s.ctx, "leased/2", secret, clientv3.WithLease(id)))
	renewals, err := pb.NewLeaseClient(s.client.ActiveConnection()).LeaseKeepAlive(s.ctx)
	s.ok(renewals, err)
	s.ok(nil, renewals.Send(&pb.LeaseKeepAliveRequest{ID: id}))
	s.ok(nil, renewals.CloseSend())
	drain(s, renewals.Recv)
	s.ok(s.client.TimeToLive(s.ctx, id))
	s.ok(s.client.Leases(s.ctx))
	s.ok(s.client.Revoke(s.ctx, id))
}

func expiry(s *side) {
	const id = 8
	s.ok(s.grant(id, 1))
	s.await(0, "etcd_debugging_server_lease_expired_total", 1)
	s.await(0, "etcd_debugging_lease_revoked_total", 2)
}

func refusedRequests(s *side) {
	const unknownLease, future = 99, 1 << 40
	s.refused(s.client.Put(s.ctx, "", secret))
	s.refused(s.client.Put(s.ctx, "a", strings.Repeat("v", tooLargeBytes)))
	s.refused(s.client.Put(s.ctx, "a", secret, clientv3.WithLease(unknownLease)))
	s.refused(s.client.Put(s.ctx, "missing", "", clientv3.WithIgnoreValue()))
	s.refused(s.client.Txn(s.ctx).If(holds).Then(put, clientv3.OpGet("a", clientv3.WithRev(future))).Commit())
	s.refused(s.client.Txn(s.ctx).If(holds).Then(clientv3.OpGet("a", clientv3.WithRev(future))).Commit())
	s.refused(s.client.Get(s.ctx, "a", clientv3.WithRev(future)))
	s.refused(s.client.Compact(s.ctx, future))
	s.refused(s.client.Revoke(s.ctx, unknownLease))
}

func users(s *side) {
	s.ok(s.client.RoleAdd(s.ctx, "root"))
	s.ok(s.client.UserAdd(s.ctx, "root", secret))
	s.refused(s.client.UserAdd(s.ctx, "root", secret))
	s.ok(s.client.UserChangePassword(s.ctx, "root", secret))
	s.ok(s.client.UserGrantRole(s.ctx, "root", "root"))
	s.ok(s.client.AuthEnable(s.ctx))
	s.refused(s.client.Get(s.ctx, "a"))
	s.refused(s.client.Authenticate(s.ctx, "root", "wrong"))
	root, err := clientv3.New(clientv3.Config{
		Endpoints: s.client.Endpoints(), Username: "root", Password: secret, Context: s.ctx,
	})
	s.ok(root, err)
	defer root.Close()
	s.ok(root.AuthDisable(s.ctx))
}

func concurrentWrites(s *side) {
	var writers sync.WaitGroup
	for i := range 20 {
		writers.Go(func() {
			client, key := s.clients[i%len(s.clients)], fmt.Sprint("k", i)
			for range 5 {
				s.ok(client.Put(s.ctx, key, secret))
				s.ok(client.Txn(s.ctx).If(holds).Then(clientv3.OpPut(key, secret), put).Commit())
			}
		})
	}
	writers.Wait()
	// Upkeep may have put these writes into few entries. Both programs must reach --snapshot-count in this scenario.
	for range 100 {
		s.ok(s.client.Put(s.ctx, "k0", secret))
	}
}

func bulk(s *side) {
	for i := range 20 {
		var puts []clientv3.Op
		for j := range 60 {
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("bulk/%d/%d", i, j), strings.Repeat(secret, 100)))
		}
		s.ok(s.client.Txn(s.ctx).Then(puts...).Commit())
	}
}

// watches leaves a stream with two watchers open.
func watches(s *side) {
	ctx, cancel := context.WithCancel(s.ctx)
	s.endWatches = cancel
	stream, err := pb.NewWatchClient(s.client.ActiveConnection()).Watch(ctx)
	s.ok(stream, err)
	for _, request := range []*pb.WatchRequest{
		watchOf("w", 0), watchOf("x", 0), watchOf("y", 0),
		{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: 2}}},
		{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}},
	} {
		s.ok(nil, stream.Send(request))
		s.ok(stream.Recv())
	}
	for range 3 {
		s.ok(s.client.Put(s.ctx, "w", secret))
		s.ok(stream.Recv())
	}
	s.ok(nil, stream.Send(watchOf("w", 1)))
	s.ok(stream.Recv()) // created
	s.ok(stream.Recv()) // the history
}

func watchOf(key string, from int64) *pb.WatchRequest {
	create := &pb.WatchCreateRequest{Key: []byte(key), StartRevision: from}
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
}

func compaction(s *side) {
	resp, err := s.client.Put(s.ctx, "a", secret)
	s.ok(resp, err)
	s.ok(s.client.Compact(s.ctx, resp.Header.Revision, clientv3.WithCompactPhysical()))
	s.refused(s.client.Compact(s.ctx, resp.Header.Revision))
	s.refused(s.client.Get(s.ctx, "a", clientv3.WithRev(2)))
	for i := range s.clients {
		s.await(i, "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds", 1)
	}
}

func (s *side) maintenance(member int) pb.MaintenanceClient {
	return pb.NewMaintenanceClient(s.clients[member].ActiveConnection())
}

func defragmentation(s *side) {
	for range 4 {
		for i := range s.clients {
			s.ok(s.maintenance(i).Defragment(s.ctx, &pb.DefragmentRequest{}))
		}
	}
}

func hashes(s *side) {
	s.ok(s.maintenance(0).Hash(s.ctx, &pb.HashRequest{}))
	s.ok(s.maintenance(1).HashKV(s.ctx, &pb.HashKVRequest{}))
}

func snapshot(s *side) {
	stream, err := s.maintenance(1).Snapshot(s.ctx, &pb.SnapshotRequest{})
	s.ok(stream, err)
	drain(s, stream.Recv)
}

func healthChecks(s *side) {
	for _, path := range []string{"/health", "/health?serializable=true", "/livez", "/readyz"} {
		proc.Get(s.t, s.cluster.Members[1].ClientURL+path)
	}
	s.ok(s.client.MemberList(s.ctx))
}

func noSpace(s *side) {
	s.refused(s.client.Put(s.ctx, "a", strings.Repeat("v", tooMuchBytes)))
	proc.Get(s.t, s.cluster.Members[2].ClientURL+"/health")
}

func putInVain(s *side) { s.refused(s.client.Put(s.ctx, "a", secret)) }

func disarm(s *side) {
	s.ok(s.client.AlarmDisarm(s.ctx, &clientv3.AlarmMember{MemberID: s.ids[2], Alarm: pb.AlarmType_NOSPACE}))
	s.ok(s.client.Put(s.ctx, "a", secret))
}

// transfer makes m1 the leader.
func transfer(s *side) {
	s.ok(s.clients[0].MoveLeader(s.ctx, s.ids[1]))
	s.ok(s.client.Put(s.ctx, "a", secret))
}

func (s *side) kill(member int) {
	s.cluster.Members[member].Kill()
	s.down[member] = true
}

// lostMember kills m0, and writes until the log no longer has the entries that it lacks.
func lostMember(s *side) {
	s.kill(0)
	s.await(1, `etcd_network_active_peers{Local="m1",Remote="m0"}`, 0)
	s.awaitRise(1, `etcd_network_disconnected_peers_total{Local="m1",Remote="m0"}`)
	for range 200 {
		s.ok(s.client.Put(s.ctx, "b", secret))
	}
	s.awaitRise(1, `etcd_network_peer_sent_failures_total{To="m0"}`)
}

// stateTransfer starts m0 again.
func stateTransfer(s *side) {
	s.cluster.Members[0].Launch()
	delete(s.down, 0)
	s.await(0, "etcd_debugging_mvcc_current_revision", s.scrape(2)["etcd_debugging_mvcc_current_revision"].value)
	s.awaitRise(0, `etcd_network_snapshot_receive_success{From="m1"}`)
	s.awaitRise(0, `etcd_server_request_duration_seconds{success="true",type="ClusterMemberAttrSet"}`)
	for _, peer := range []string{"m1", "m2"} {
		s.await(0, fmt.Sprintf(`etcd_network_active_peers{Local="m0",Remote=%q}`, peer), 1)
	}
}

// learner adds a learner that is never started, so that its promotion fails, and removes it.
func learner(s *side) {
	resp, err := s.clients[1].MemberAddAsLearner(s.ctx, []string{"http://" + ports.Address(s.t)})
	s.ok(resp, err)
	s.name(resp.Member.ID, "learner")
	s.refused(s.clients[1].MemberPromote(s.ctx, resp.Member.ID))
	s.ok(s.clients[1].MemberRemove(s.ctx, resp.Member.ID))
}

// lostLeader kills m1. Either of the others may be elected.
func lostLeader(s *side) {
	s.kill(1)
	wait.Until(s.t, "a new leader", func() bool { return s.leader() >= 0 })
}

// leader returns the number of the leader, or -1.
func (s *side) leader() int {
	for i := range s.clients {
		if !s.down[i] && s.scrape(i)["etcd_server_is_leader"].value == 1 {
			return i
		}
	}
	return -1
}

// lostMajority kills the last follower, so that a put cannot be committed. Its client gives up.
func lostMajority(s *side) {
	leader := s.leader()
	s.kill(2 - leader)
	ctx, cancel := context.WithCancel(s.ctx)
	var call sync.WaitGroup
	call.Go(func() { s.refused(s.clients[leader].Put(ctx, "a", secret)) })
	s.await(leader, "etcd_server_proposals_pending", 1)
	cancel()
	call.Wait()
	s.await(leader, "etcd_server_proposals_pending", 0)
}
