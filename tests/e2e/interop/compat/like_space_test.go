package compat

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// This file has the scenarios for defragmentations, the quota and compactions.

// beginDefrag requests a defragmentation, which stops when it creates its copy. It continues when finish is called.
func (tr *trial) beginDefrag(n *node) (running <-chan struct{}, finish func()) {
	running, release := tr.hold(n, func(c proc.Change) bool { return c.Call == "create" && strings.HasPrefix(filepath.Base(c.Path), "db.") })
	call := tr.send((*trial).defragment, n)
	return running, func() {
		release()
		if got := call.await(); got != "OK" {
			tr.t.Errorf("Defragment: %s", got)
		}
	}
}

// defragmenting returns when a member is in a defragmentation, which lasts until finish is called.
func (tr *trial) defragmenting(n *node) (finish func()) {
	running, finish := tr.beginDefrag(n)
	tr.until("the defragmentation runs", func() bool { return isClosed(running) })
	return finish
}

func duringDefrag(r request) func(*trial) string {
	return func(tr *trial) string {
		defer tr.defragmenting(tr.nodes[0])()
		return tr.waits(tr.send(r, tr.nodes[0]))
	}
}

func (*trial) get(ctx context.Context, n *node) error {
	return errorOf(n.kv.Range(ctx, &pb.RangeRequest{Key: []byte("k")}))
}

func (*trial) getLocally(ctx context.Context, n *node) error {
	return errorOf(n.kv.Range(ctx, &pb.RangeRequest{Key: []byte("k"), Serializable: true}))
}

func (*trial) readInTxn(ctx context.Context, n *node) error {
	read := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("k")}}}
	return errorOf(n.kv.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{read}}))
}

func (*trial) askStatus(ctx context.Context, n *node) error {
	return errorOf(n.maintenance.Status(ctx, &pb.StatusRequest{}))
}

func (*trial) listMembers(ctx context.Context, n *node) error {
	return errorOf(n.members.MemberList(ctx, &pb.MemberListRequest{}))
}

func (*trial) askHealth(ctx context.Context, n *node) error {
	return errorOf(healthpb.NewHealthClient(n.conn).Check(ctx, &healthpb.HealthCheckRequest{}))
}

func (*trial) askHealthByHTTP(ctx context.Context, n *node) error {
	r, _ := http.NewRequestWithContext(ctx, http.MethodGet, n.ClientURL+"/livez", nil) // the URL is valid
	r.Close = true
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	return response.Body.Close()
}

func (*trial) renew(ctx context.Context, n *node) error { return errorOf(renewal(ctx, n, 1)) }

func renewal(ctx context.Context, n *node, lease int64) (*pb.LeaseKeepAliveResponse, error) {
	stream, err := n.leases.LeaseKeepAlive(ctx)
	if err != nil {
		return nil, err
	}
	_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: lease}) // Recv returns the error
	return stream.Recv()
}

func putOf(key string, bytes int) request {
	return func(_ *trial, ctx context.Context, n *node) error {
		return errorOf(n.kv.Put(ctx, &pb.PutRequest{Key: []byte(key), Value: make([]byte, bytes)}))
	}
}

func servedDuringDefrag(tr *trial) string {
	n := tr.nodes[0]
	defer tr.defragmenting(n)()
	return outcome(tr.listMembers(tr.ctx, n)) + ", " + outcome(tr.askHealth(tr.ctx, n))
}

func rangeAfterDefrag(tr *trial) string {
	finish := tr.defragmenting(tr.nodes[0])
	call := tr.send((*trial).getLocally, tr.nodes[0])
	tr.waits(call)
	finish()
	return call.await()
}

func putDuringDefrag(tr *trial) string {
	n := tr.nodes[0]
	finish := tr.defragmenting(n)
	got := tr.send(putOf("late", 1), n).await()
	finish()
	return fmt.Sprintf("%s; stored: %v", got, within(long, func() bool { return tr.count(n, "late") == 1 }))
}

func twoDefrags(tr *trial) string {
	finishFirst := tr.defragmenting(tr.nodes[0])
	running, finishSecond := tr.beginDefrag(tr.nodes[1])
	defer finishSecond()
	defer finishFirst()
	return fmt.Sprint("at once: ", tr.onlyEtcd(func() bool { return isClosed(running) }))
}

func eventsDuringDefrag(tr *trial) string {
	leader, followers := tr.roles()
	w := tr.watch(followers[0], &pb.WatchCreateRequest{Key: []byte("e")})
	finish := tr.defragmenting(followers[0])
	tr.put(leader, "e", 1)
	next := inBackground(w.next)
	during := tr.waits(next)
	finish()
	return during + ", then " + next.await()
}

func putSeenElsewhere(tr *trial) string {
	leader, followers := tr.roles()
	defer tr.defragmenting(followers[0])()
	call := tr.send(putOf("seen", 1), followers[0])
	tr.until("the leader has the key", func() bool { return tr.count(leader, "seen") == 1 })
	return orTimeout(tr.waits(call))
}

// orTimeout turns the error of a request that has waited for the whole request timeout into "waits". The test may have been that slow.
func orTimeout(got string) string {
	if strings.Contains(got, "request timed out") {
		return "waits"
	}
	return got
}

func renewalAtBlockedLeader(tr *trial) string {
	leader, followers := tr.roles()
	lease := tr.grant(followers[0])
	defer tr.defragmenting(leader)()
	tr.put(followers[0], "k", 1)
	return orTimeout(tr.waits(tr.send(func(_ *trial, ctx context.Context, n *node) error { return errorOf(renewal(ctx, n, lease)) }, followers[0])))
}

func lockDuringDefrag(tr *trial) string {
	c := tr.contend(tr.ctx, (*trial).lock) // on the first member
	finish := tr.defragmenting(tr.nodes[0])
	must(tr.nodes[1].leases.LeaseRevoke(tr.ctx, &pb.LeaseRevokeRequest{ID: c.first}))
	during := tr.waits(c.waiting)
	finish()
	return during + ", then " + c.waiting.await()
}

func othersDuringDefrag(tr *trial) string {
	leader, followers := tr.roles()
	defer tr.defragmenting(leader)()
	tr.put(followers[0], "k", 1)
	return outcome(tr.get(tr.ctx, followers[0]))
}

// concurrentPutsAtQuota sends puts that together exceed the quota. The log is held, so that all of them are admitted before one is applied.
func concurrentPutsAtQuota(tr *trial) string {
	const puts = 12
	n := tr.nodes[0]
	_, release := tr.holdLog(n)
	var calls []*pending
	for i := range puts {
		calls = append(calls, tr.send(putOf(fmt.Sprintf("full/%02d", i), 200_000), n))
	}
	admitted := regexp.MustCompile(`(?m)^etcd_server_proposals_pending (\d+)$`)
	tr.until("all puts are admitted", func() bool {
		_, metrics := proc.Get(tr.t, n.ClientURL+"/metrics")
		return must(strconv.Atoi(admitted.FindStringSubmatch(metrics)[1])) >= puts
	})
	release()
	got := "OK"
	for i, call := range calls {
		if call.await() != "OK" && tr.count(n, fmt.Sprintf("full/%02d", i)) == 1 {
			got = call.result
		}
	}
	alarm := within(long, func() bool { return len(tr.alarms(n)) > 0 })
	return fmt.Sprintf("a stored put got %s; alarm: %v", got, alarm)
}

// alarmAfterDisarm writes through a member with room, while the file of the other one exceeds its quota but need not grow.
func alarmAfterDisarm(tr *trial) string {
	roomy := tr.nodes[0]
	tr.until("NOSPACE is raised", func() bool { return putOf("big", 400_000)(tr, tr.ctx, roomy) != nil })
	tr.erase(roomy, "big")
	return tr.settled("alarm", func() string { // the file may still grow until its pages are free
		tr.disarm(roomy)
		err := putOf("small", 1)(tr, tr.ctx, roomy)
		if err == nil && tr.onlyEtcd(func() bool { return len(tr.alarms(roomy)) > 0 }) {
			return "alarm"
		}
		return outcome(err)
	})
}

func (tr *trial) compacted(n *node) int64 {
	return must(n.maintenance.HashKV(tr.ctx, &pb.HashKVRequest{})).CompactRevision
}

func hashOfCompaction(tr *trial) string {
	n, rev := tr.nodes[0], int64(0)
	for i := range 12 {
		rev = tr.put(n, fmt.Sprint("hashed/", i), 1_000_000)
	}
	must(n.kv.Compact(tr.ctx, &pb.CompactionRequest{Revision: rev, Physical: true}))
	hash := must(n.maintenance.HashKV(tr.ctx, &pb.HashKVRequest{Revision: rev}))
	return fmt.Sprint("compacted at ", hash.CompactRevision)
}

func compactionAtStart(tr *trial) string {
	n := tr.nodes[0]
	for range 10 {
		tr.put(n, "k", 1)
	}
	n.Stop()
	n.Restart()
	return fmt.Sprint("compacted: ", tr.onlyUpkeep(moment, func() bool { return tr.compacted(n) > 0 }))
}

func freePagesStay(tr *trial) string {
	const bytes = 1_000_000
	n := tr.nodes[0]
	for range 3 {
		tr.put(n, "big", bytes)
	}
	tr.erase(n, "big")
	n.Stop()
	n.Setenv("UPKEEP_DEFRAG_RULE", "free > 1MiB") // etcd ignores this variable
	n.Restart()
	return fmt.Sprint("shrinks: ", tr.onlyUpkeep(2*time.Second, func() bool { return tr.status(n).DbSize < bytes }))
}

const retention = 2 * time.Second

// periodicCompactions writes and counts the compactions. The load can only reduce their number.
func periodicCompactions(tr *trial) string {
	n, seen := tr.nodes[0], map[int64]bool{}
	tooMany := false
	tr.until("the history is compacted several times", func() bool {
		tr.put(n, "k", 1)
		if rev := tr.compacted(n); rev > 0 {
			seen[rev] = true
		}
		tooMany = len(seen) > int(time.Since(tr.started)/retention)
		return tooMany || !tr.plain && len(seen) == 3
	})
	if tooMany {
		return "several compactions per period"
	}
	return "at most one compaction per period"
}

func defragDuringSnapshot(tr *trial) string {
	n := tr.nodes[0]
	tr.put(n, "large", 1_400_000)
	ctx, end := context.WithCancel(tr.ctx)
	defer end()
	must(must(n.maintenance.Snapshot(ctx, &pb.SnapshotRequest{})).Recv())
	call := tr.send((*trial).defragment, n)
	during := tr.waits(call)
	end()
	return during + ", then " + call.await()
}

func (*trial) defragment(ctx context.Context, n *node) error {
	return errorOf(n.maintenance.Defragment(ctx, &pb.DefragmentRequest{}))
}

func putInTxn(key string, bytes int) *pb.RequestOp {
	put := &pb.PutRequest{Key: []byte(key), Value: make([]byte, bytes)}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}
}

// noRoomElsewhere sends a request that is too large for the quota of the other member, but stores nothing.
func noRoomElsewhere(tr *trial) string {
	roomy := tr.nodes[0]
	must(roomy.kv.Txn(tr.ctx, &pb.TxnRequest{Failure: []*pb.RequestOp{putInTxn("k", 1_000_000)}}))
	defer tr.disarm(roomy)
	return fmt.Sprint("alarm: ", tr.onlyEtcd(func() bool { return len(tr.alarms(roomy)) > 0 }))
}

func (tr *trial) disarm(n *node) {
	for _, a := range tr.alarms(n) {
		request := &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: a.MemberID, Alarm: a.Alarm}
		must(n.maintenance.Alarm(tr.ctx, request))
	}
}

func compactionBatches(tr *trial) string {
	n, puts := tr.nodes[0], &pb.TxnRequest{}
	for i := range 100 {
		puts.Success = append(puts.Success, putInTxn(fmt.Sprint(i), 1))
	}
	for range 15 {
		must(n.kv.Txn(tr.ctx, puts))
	}
	tr.erase(n, "0")
	_, metrics := proc.Get(tr.t, n.ClientURL+"/metrics")
	_, count, _ := strings.Cut(metrics, "db_compaction_pause_duration_milliseconds_count ")
	return strings.Fields(count)[0] + " batches"
}
