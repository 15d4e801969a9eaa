package server

import (
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/server/backups"
	"github.com/upkeep-kv/upkeep/server/maintainer"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/server/metrics"
	"github.com/upkeep-kv/upkeep/server/replica"
	"github.com/upkeep-kv/upkeep/server/rpc"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// observers contains the callbacks through which the parts of the member report events. It forwards them to the metrics, to the governor
// that paces background work, to the list of jobs, and to Options.Changed.
type observers struct {
	metrics  *metrics.Metrics
	governor *pace.Governor
	jobs     *maintainer.Jobs
	changed  func()                // Options.Changed; never nil
	working  func(string, bool)    // Options.Working; never nil
	event    func(raftnode.Event)  // Options.Event; may be nil
	copied   func(int64, int64)    // Options.Copied; may be nil
	grown    func(fileBytes int64) // called after each commit that enlarged the database file
	logger   *zap.Logger
	// everyCommit calls grown after all commits. As in etcd, each write then raises NOSPACE while the file exceeds the quota.
	everyCommit bool

	committedBytes atomic.Int64 // size of the database file at the last commit
	// leaderlessSince is the start of the current period without a leader, in Unix nanoseconds. It is 0 while this member
	// has a leader.
	leaderlessSince atomic.Int64
	syncWarned      atomic.Int64 // time of the last log line about a slow sync, in Unix nanoseconds
	// compacting is the job of the running compaction, or nil. It needs no lock, because only compactionPiece uses it, which is never
	// called concurrently.
	compacting *maintainer.Job
}

const (
	// slowSync is the minimum duration of a sync of the log that is logged as slow. Source: etcd.
	slowSync = time.Second
	// slowSyncPause is the minimum time between two log lines about slow syncs.
	slowSyncPause = 10 * time.Minute
)

func newObservers(m *metrics.Metrics, governor *pace.Governor, logger *zap.Logger, opts Options, grown func(int64)) *observers {
	o := &observers{
		metrics: m, governor: governor, jobs: &maintainer.Jobs{}, changed: opts.Changed, working: opts.Working, event: opts.Event, grown: grown, logger: logger,
		copied: opts.Copied,
	}
	o.leaderlessSince.Store(time.Now().UnixNano())
	for kind := range schedulepb.Kind_name {
		if kind := schedulepb.Kind(kind); kind != schedulepb.Kind_ANY {
			m.TaskKind(maintenance.KindName(kind))
		}
	}
	if o.changed == nil {
		o.changed = func() {}
	}
	if o.working == nil {
		o.working = func(string, bool) {}
	}
	return o
}

// committed is called after every commit of the backend, on the committing goroutine.
func (o *observers) committed(info backend.CommitInfo) {
	o.metrics.Committed(metrics.Commit{
		Took: info.Duration, Write: info.Write, Rebalance: info.Rebalance, Spill: info.Spill,
		Operations: info.Ops, Bytes: info.Bytes,
	})
	if grew := info.Sizes.File > o.committedBytes.Swap(info.Sizes.File); grew || o.everyCommit {
		o.grown(info.Sizes.File)
	}
	if o.event != nil {
		o.event(raftnode.Event{Kind: raftnode.Saved, Index: info.Applied})
	}
	o.changed()
}

func (o *observers) node(r *replica.State) raftnode.Observer {
	m := o.metrics
	return raftnode.Observer{
		Event:            o.events(r),
		LeaderChanged:    o.leaderChanged,
		Applied:          func(uint64) { o.changed() },
		ProposalsPending: m.ProposalsPending,
		ProposalFailed:   m.ProposalFailed,
		EntryCoalesced:   m.EntryProposed,
		ReadIndexSlow:    m.ReadIndexSlow,
		ReadIndexFail:    m.ReadIndexFailed,
		HeartbeatLate:    func(time.Duration) { m.HeartbeatSent(true) },
	}
}

func (o *observers) leaderChanged(from, to uint64) {
	since := int64(0)
	if to == 0 {
		since = time.Now().UnixNano()
	}
	o.leaderlessSince.Store(since)
	o.metrics.LeaderChanged(from, to)
	o.changed()
}

// events returns the function that receives the events of the raft node. It adds the revision to each event for an applied entry, and
// passes the events to Options.Event. If that option is not set, events returns nil.
func (o *observers) events(r *replica.State) func(raftnode.Event) {
	if o.event == nil {
		return nil
	}
	return func(e raftnode.Event) {
		if e.Kind == raftnode.Applied {
			e.Revision = r.Store.Revision()
		}
		o.event(e)
		// After a start or a state transfer, the entry may already be in the database file. No later commit will report it as saved, so do
		// it now.
		if durable, _ := r.Backend.Durable(); e.Kind == raftnode.Applied && durable == e.Index {
			o.event(raftnode.Event{Kind: raftnode.Saved, Index: durable})
		}
	}
}

func (o *observers) transport() transport.Observer {
	m := o.metrics
	return transport.Observer{
		Sent: m.PeerSent, SendFailed: m.PeerSendFailed,
		Received: m.PeerReceived, ReceiveFailed: m.PeerReceiveFailed,
		RoundTrip: m.PeerRoundTrip, PeerKnown: m.PeerKnown, PeerActive: m.PeerActive,
		SnapshotSending: m.SnapshotSending, SnapshotSent: m.SnapshotSent,
		SnapshotSynced:    m.DBSynced,
		SnapshotReceiving: m.SnapshotReceiving, SnapshotReceived: func(from uint64, ok bool, took time.Duration) {
			m.SnapshotReceived(from, ok, took)
			if ok {
				m.DBReceived(took)
			}
		},
	}
}

func (o *observers) rpc() rpc.Observer {
	m := o.metrics
	return rpc.Observer{
		Started:       o.callStarted,
		Handled:       o.callHandled,
		Received:      m.MessageReceived,
		Sent:          m.MessageSent,
		ReceivedBytes: m.ClientReceivedBytes,
		SentBytes:     m.ClientSentBytes,
		ClientRequest: m.ClientRequest,
		StreamFailed:  m.StreamFailed,
		WatchSent:     o.watchSent,
	}
}

func (o *observers) backups() backups.Observer {
	m := o.metrics
	return backups.Observer{
		Taken: func(b *backup.Manifest, took time.Duration) {
			m.BackupTaken(string(b.Kind), b.Object.SizeBytes, took, b.Good())
		},
		Failed:  m.BackupFailed,
		Removed: m.BackupsRemoved,
		Held:    func(t backup.Totals) { m.BackupsHeld(t.Backups, t.Bytes, t.Newest, t.NewestGood) },
	}
}

func (o *observers) tasks() maintenance.Observer {
	m := o.metrics
	return maintenance.Observer{
		TaskStarted:  func(kind string) { m.TaskStarted(kind); o.working(kind, true) },
		TaskProgress: m.TaskProgress,
		TaskEnded: func(kind, result string, took time.Duration) {
			m.TaskEnded(kind, result, took)
			o.working("", false)
		},
	}
}

// While the log may contain only entries that etcd understands, it cannot contain the commands of the maintenance schedule. The leader then
// calls the member that has to execute a task. tasksOfOthers reports such tasks in the leader's metrics, but not to Options.Working, which
// is only for work on this member.
func (o *observers) tasksOfOthers() maintenance.Observer {
	m := o.metrics
	return maintenance.Observer{TaskStarted: m.TaskStarted, TaskProgress: m.TaskProgress, TaskEnded: m.TaskEnded}
}

// watchSent is called after every message to a watching client.
func (o *observers) watchSent(kind rpc.WatchMessage, events int, took time.Duration) {
	switch kind {
	case rpc.WatchEvents:
		o.metrics.WatchSent(events, took)
	case rpc.WatchProgress:
		o.metrics.WatchProgressSent(took)
	default:
		o.metrics.WatchControlSent(took)
	}
}

// feltKind returns whether the governor counts a call as a read or as a write. ok is false for calls that the governor must ignore. Their
// latency does not show how busy this member is, because they wait for something else or are maintenance themselves.
func feltKind(kind, method string) (_ pace.Kind, ok bool) {
	if kind != "unary" {
		return 0, false
	}
	switch method {
	case "Range":
		return pace.Read, true
	case "Put", "DeleteRange", "Txn":
		return pace.Write, true
	}
	return 0, false
}

// callStarted reports the start of a call to the governor and to the metrics.
func (o *observers) callStarted(kind, service, method string) {
	if _, felt := feltKind(kind, method); felt {
		o.governor.Begin()
	}
	o.metrics.CallStarted(kind, service, method)
}

// callHandled reports the end of a call to the governor and to the metrics.
func (o *observers) callHandled(kind, service, method string, code codes.Code, took time.Duration) {
	if felt, ok := feltKind(kind, method); ok {
		o.governor.End(felt, took)
	}
	o.metrics.CallHandled(kind, service, method, code, took)
}

// logWritten is called after every write to the log file.
func (o *observers) logWritten(bytes int, took time.Duration) {
	o.metrics.WALWritten(bytes)
	o.metrics.WALWriteTook(took)
}

// logSynced is called after every sync of the log file.
func (o *observers) logSynced(took time.Duration) {
	o.governor.Synced(took)
	o.metrics.WALSynced(took)
	now := time.Now()
	if last := o.syncWarned.Load(); took > slowSync && now.UnixNano()-last > int64(slowSyncPause) && o.syncWarned.CompareAndSwap(last, now.UnixNano()) {
		o.logger.Warn("slow fdatasync", zap.Duration("took", took), zap.Duration("expected-duration", slowSync))
	}
}

// compactionPiece is called by the store after each piece of a compaction, never concurrently.
func (o *observers) compactionPiece(p mvcc.CompactionProgress) {
	if p.Total > 0 {
		o.metrics.CompactionPiece(p.PieceDeleted, p.PieceTook)
		o.metrics.CompactionProgress(p.Done, p.Total)
	}
	if o.compacting == nil {
		o.compacting = o.jobs.Start(maintainer.JobCompaction, "delete", o.logger)
	}
	o.compacting.Report("delete", p.Done, p.Total)
	if p.Done == p.Total {
		o.compacting.End()
		o.compacting = nil
	}
}
