// Package lone gives the tests of one part of the server a real member to work with: a database, a replicated state,
// a WAL, and a raft node that is the only voter. It has no ports, and runs no maintenance. Start it in virtual time.
package lone

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/stall"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/mvcc/lease"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/metrics"
	"github.com/upkeep-kv/upkeep/server/state/apply"
	"github.com/upkeep-kv/upkeep/server/state/auth"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/server/state/proposal"
	"github.com/upkeep-kv/upkeep/server/state/replica"
	"github.com/upkeep-kv/upkeep/server/state/self"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

// The IDs of the member and of its cluster.
const ID, ClusterID = 1, 7

// Member is a running member, with the faults that a test can inject.
type Member struct {
	Self  *self.Self
	Gates stall.Gates
	// PlainLog makes the log refuse commands that etcd does not understand.
	PlainLog atomic.Bool

	t testing.TB
}

// Start returns a member that leads, and stops with the test. If cfg is nil, it has the default flags.
func Start(t testing.TB, cfg *config.Config) *Member {
	t.Helper()
	if cfg == nil {
		cfg = config.Default()
	}
	dir := t.TempDir()
	m := &Member{t: t, Self: &self.Self{
		ID: ID, ClusterID: ClusterID, Config: cfg, Clock: time.Now, Files: vfs.OS{},
		Settings: self.RoomSettings(cfg),
		Space:    quota.NewDiskSpace(dir, "", AmpleDisk, zap.NewNop()),
		Pace:     pace.New(false), Metrics: metrics.New(prometheus.NewRegistry(), false), Logger: zap.NewNop(),
	}}
	m.loadState(dir)
	m.startNode(dir)
	return m
}

// AmpleDisk returns the free space of a disk that no test fills.
func AmpleDisk(string) (int64, error) { return 1 << 40, nil }

func (m *Member) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *Member) loadState(dir string) {
	me := m.Self
	db, err := backend.Open(backend.Config{Path: filepath.Join(dir, "db"), NoSync: true})
	m.must(err)
	m.t.Cleanup(func() { _ = db.Close() }) // a test may have corrupted it
	me.State = &replica.State{Backend: db, Changed: replica.NewChanges()}
	m.must(me.Load(replica.Config{
		MemberID: ID, ClusterID: ClusterID, MaxLearners: 10, Leases: lease.Config{MinTTL: 2},
		Auth:  auth.Config{BcryptCost: 4},
		Apply: apply.Config{Logger: me.Logger, MembershipChanged: func() {}}, Metrics: me.Metrics, Logger: me.Logger,
	}))
	m.t.Cleanup(func() {
		me.Hub.Close()
		me.Lessor.Close()
		me.State.Close()
	})
	me.Settings.Follow(me.Schedule, db)
	me.Space.Open(db, me.DiskNeeds, false)
}

func (m *Member) startNode(dir string) {
	me, logDir := m.Self, filepath.Join(dir, "wal")
	founder := membership.Member{ID: ID, Name: "m1", PeerURLs: []string{"http://m1:2380"}}
	metadata := &walpb.Metadata{NodeID: &me.ID, ClusterID: &me.ClusterID}
	initial := wal.BootstrapState{Members: []wal.BootstrapMember{{ID: ID, Context: founder.Value()}}}
	disk := testfs.NewMem() // so that no test waits for fsync
	m.must(wal.Bootstrap(disk, logDir, metadata, initial))
	log, recovered, err := wal.Open(disk, logDir)
	m.must(err)
	me.Transport, err = transport.New(transport.Config{
		ID: ID, ClusterID: ClusterID, FS: me.Files, SnapDir: dir,
		Dial: func(context.Context, string) (net.Conn, error) { return nil, errors.New("there is no network") },
	})
	m.must(err)
	m.t.Cleanup(me.Transport.Close)
	me.Node, err = raftnode.Start(raftnode.Config{
		ID: ID, ClusterID: ClusterID, WAL: log, Recovered: recovered, TickInterval: me.Config.HeartbeatInterval,
		StateMachine: me.Gated(&m.Gates), Transport: me.Transport, PlainLog: m.PlainLog.Load,
	})
	m.must(err)
	m.t.Cleanup(func() {
		m.Gates.Open()
		me.Node.Stop()
	})
	me.Log = proposal.Log{
		Node: me.Node, Auth: me.Auth, Cluster: me.Cluster, Alarms: me.Alarms, Metrics: me.Metrics, Logger: me.Logger,
	}
	for !me.Node.IsLeader() {
		m.must(routine.Sleep(m.t.Context(), 10*time.Millisecond))
	}
	m.must(me.Node.LinearizableRead(m.t.Context()))
}

// Propose applies a command through the log, and returns its result.
func (m *Member) Propose(req *pb.InternalRaftRequest) any {
	m.t.Helper()
	result, err := m.Self.Log.Propose(m.t.Context(), req)
	m.must(err)
	return result
}

// Put writes a key through the log.
func (m *Member) Put(key, value string) {
	m.t.Helper()
	m.Propose(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), Value: []byte(value)}})
}

// Compact compacts all history, and returns when the database file shows the freed pages.
func (m *Member) Compact() {
	m.t.Helper()
	request := &pb.CompactionRequest{Revision: m.Self.Store.Revision()}
	if result, ok := m.Propose(&pb.InternalRaftRequest{Compaction: request}).(apply.CompactResult); ok {
		<-result.Done()
	}
	m.Flush()
}

// Flush commits the database.
func (m *Member) Flush() {
	m.t.Helper()
	m.must(m.Self.Backend.Flush(m.t.Context()))
}
