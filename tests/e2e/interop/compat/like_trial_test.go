package compat

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/tests/internal/wait"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

// program is one of the three servers on which the scenarios run.
type program struct {
	name, path string
	flags      []string
	plain      bool // Upkeep without --like
}

// trial is a stage that runs on a program.
//
// No observation may depend on the load of the machine. So a trial waits very long for an event that is expected of this program, and only
// for a moment for one that is not. The load cannot cause an event that is not expected.
type trial struct {
	program
	t       *testing.T
	started time.Time       // before the first process has started
	ctx     context.Context // ends with the scenario
	cluster *proc.Cluster
	nodes   []*node
	learner *node // nil until a scenario needs it
}

const (
	long   = 4 * time.Minute
	moment = 400 * time.Millisecond
)

// node is a member with a connection to it. Unlike etcd's client, the connection repeats no call.
type node struct {
	*proc.Member
	changes     *proc.Changes // nil unless the stage holds changes
	conn        *grpc.ClientConn
	kv          pb.KVClient
	leases      pb.LeaseClient
	maintenance pb.MaintenanceClient
	members     pb.ClusterClient
	auth        pb.AuthClient
}

func (s stage) start(t *testing.T, p program) *trial {
	tr := &trial{program: p, t: t, started: time.Now()}
	flags := slices.Concat([]string{"--unsafe-no-fsync", "--bcrypt-cost=4"}, p.flags, s.flags)
	tr.cluster = proc.PrepareCluster(t, p.path, proc.PeerURLs(t, "http", max(len(s.members), 1)), flags...)
	for i, m := range tr.cluster.Members {
		n := tr.connect(m)
		if s.members != nil {
			m.Append(s.members[i]...)
		}
		if s.holds {
			n.changes = m.WatchChanges(m.DataDir)
		}
		m.Setenv("UPKEEP_SETTLE", "0s")
		tr.nodes = append(tr.nodes, n)
	}
	tr.cluster.Restart()
	if s.holds && tr.nodes[0].changes.Err() != nil {
		t.Skipf("system calls cannot be intercepted: %v", tr.nodes[0].changes.Err())
	}
	return tr
}

func (tr *trial) connect(m *proc.Member) *node {
	soon := backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1.5, MaxDelay: 100 * time.Millisecond}
	conn := must(grpc.NewClient(strings.TrimPrefix(m.ClientURL, "http://"), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.WaitForReady(true)), grpc.WithStaticStreamWindowSize(math.MaxUint16+1),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: soon, MinConnectTimeout: long})))
	tr.t.Cleanup(func() { conn.Close() })
	return &node{
		Member: m, conn: conn, kv: pb.NewKVClient(conn), leases: pb.NewLeaseClient(conn), maintenance: pb.NewMaintenanceClient(conn),
		members: pb.NewClusterClient(conn), auth: pb.NewAuthClient(conn),
	}
}

// failedStep is the panic of must.
type failedStep struct{ error }

// must ends the scenario, and fails the test, if a step that only prepares an observation has failed.
func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(failedStep{err})
	}
}

// run returns the observation of a scenario.
func (tr *trial) run(sc scenario) string {
	ctx, cancel := context.WithTimeout(tr.t.Context(), 2*long)
	defer cancel()
	tr.ctx = ctx
	defer func() {
		switch p := recover().(type) {
		case nil:
		case failedStep:
			tr.t.Fatalf("%s (%s): %v", sc.name, sc.row, p.error)
		default:
			panic(p)
		}
	}()
	start := time.Now()
	got := sc.observe(tr)
	tr.t.Logf("%s: %s (%.1f s)", sc.name, got, time.Since(start).Seconds())
	return got
}

// request is a call to a member.
type request func(tr *trial, ctx context.Context, n *node) error

func errorOf[T any](_ T, err error) error { return err }

// outcome returns "OK", or the code and the text of an error.
func outcome(err error) string {
	if s := status.Convert(err); err != nil {
		return fmt.Sprintf("%v: %s", s.Code(), s.Message())
	}
	return "OK"
}

// pending is a call that runs in the background.
type pending struct {
	done   chan struct{}
	result string
}

func inBackground(call func() string) *pending {
	p := &pending{done: make(chan struct{})}
	go func() {
		defer close(p.done)
		p.result = call()
	}()
	return p
}

// send sends a request in the background.
func (tr *trial) send(r request, n *node) *pending {
	ctx := tr.ctx
	return inBackground(func() string { return outcome(r(tr, ctx, n)) })
}

func (p *pending) await() string {
	<-p.done
	return p.result
}

// waits returns "waits" if a call does not return, as is expected of etcd, and otherwise its result.
func (tr *trial) waits(p *pending) string {
	if !tr.onlyUpkeep(moment, func() bool { return isClosed(p.done) }) {
		return "waits"
	}
	return p.result
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// onlyUpkeep reports whether a condition comes true that is expected only of Upkeep without --like. The others get the time brief.
func (tr *trial) onlyUpkeep(brief time.Duration, condition func() bool) bool {
	if tr.plain {
		brief = long
	}
	return within(brief, condition)
}

// onlyEtcd reports whether a condition comes true that is expected of all programs except Upkeep without --like.
func (tr *trial) onlyEtcd(condition func() bool) bool {
	if tr.plain {
		return within(moment, condition)
	}
	return within(long, condition)
}

// settled repeats an attempt whose result can be off for a while, until it returns onEtcd. For Upkeep without --like, it waits for "OK".
func (tr *trial) settled(onEtcd string, attempt func() string) (got string) {
	want := onEtcd
	if tr.plain {
		want = "OK"
	}
	within(long, func() bool { got = attempt(); return got == want })
	return got
}

func within(limit time.Duration, condition func() bool) bool {
	for end := time.Now().Add(limit); !condition(); time.Sleep(40 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

func (tr *trial) until(goal string, condition func() bool) {
	tr.t.Helper()
	wait.Until(tr.t, goal, condition)
}

// put writes a value with the given size, and returns its revision.
func (tr *trial) put(n *node, key string, bytes int) int64 {
	return must(n.kv.Put(tr.ctx, &pb.PutRequest{Key: []byte(key), Value: make([]byte, bytes)})).Header.Revision
}

// count returns the number of keys with a prefix.
func (tr *trial) count(n *node, prefix string) int64 {
	return must(n.kv.Range(tr.ctx, &pb.RangeRequest{Key: []byte(prefix), RangeEnd: []byte(prefix + "\xff"), CountOnly: true})).Count
}

// erase deletes a key and its history.
func (tr *trial) erase(n *node, key string) {
	rev := must(n.kv.DeleteRange(tr.ctx, &pb.DeleteRangeRequest{Key: []byte(key)})).Header.Revision
	must(n.kv.Compact(tr.ctx, &pb.CompactionRequest{Revision: rev, Physical: true}))
}

func (tr *trial) grant(n *node) int64 {
	return must(n.leases.LeaseGrant(tr.ctx, &pb.LeaseGrantRequest{TTL: 3600})).ID
}

func (tr *trial) status(n *node) *pb.StatusResponse {
	return must(n.maintenance.Status(tr.ctx, &pb.StatusRequest{}))
}

func (tr *trial) alarms(n *node) []*pb.AlarmMember {
	return must(n.maintenance.Alarm(tr.ctx, &pb.AlarmRequest{})).Alarms
}

// roles returns the leader and the followers.
func (tr *trial) roles() (leader *node, followers []*node) {
	m := tr.cluster.Leader()
	i := slices.IndexFunc(tr.nodes, func(n *node) bool { return n.Member == m })
	return tr.nodes[i], slices.Delete(slices.Clone(tr.nodes), i, i+1)
}

// hold keeps the changes to files that match waiting, until release is called or the scenario ends.
func (tr *trial) hold(n *node, match func(proc.Change) bool) (reached <-chan struct{}, release func()) {
	reached, release = n.changes.Hold(match)
	context.AfterFunc(tr.ctx, release)
	return reached, release
}

// holdLog keeps a member from writing to its log.
func (tr *trial) holdLog(n *node) (reached <-chan struct{}, release func()) {
	return tr.hold(n, func(c proc.Change) bool { return c.Call == "write" && strings.HasSuffix(c.Path, ".wal") })
}
