package server

import (
	"context"
	"net"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/stall"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/tracing"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// Options are the options of Start that are not part of the configuration. The zero value uses the real network and the
// real disk.
type Options struct {
	Logger *zap.Logger
	// Listen opens a listener for one of the configured URLs. If nil, the member listens on the network.
	Listen func(network, address string) (net.Listener, error)
	// Dial connects to a peer's address, which is host:port or unix:path. If nil, the member dials the network.
	Dial   func(ctx context.Context, address string) (net.Conn, error)
	Disk   Disk
	Limits Limits
	// Gates lets Upkeep's own tests stall the applier, the compaction and the dispatcher of watches. It may be nil.
	Gates *stall.Gates
	// Resolver looks up SRV records and the addresses of members. If nil, the system's resolver is used.
	Resolver *net.Resolver
	// Changed, if not nil, is called after the applied index, the committed database or the leader has changed. It is
	// called from several goroutines, possibly concurrently, and must not block.
	Changed func()
	// Working, if not nil, is called when a maintenance task starts on this member, with the kind of the task and true.
	// When the task ends, it is called with "" and false.
	Working func(kind string, working bool)
	// Copied, if set, is called after each piece of a defragmentation, with the number of bytes that are done and their
	// total. The defragmentation waits for it, so it can simulate the time that a copy takes.
	Copied func(done, total int64)
	// Sent, if set, is called with the messages of raft that this member is about to send. It must not change them or
	// block.
	Sent func(messages []*raftpb.Message)
	// Event, if set, is called with each step of raft on this member, and with each commit of its database. It is
	// called from several goroutines and must not block.
	Event func(raftnode.Event)
	// Transport, if set, wraps the transport t. Raft uses the returned transport, which can record, delay and drop
	// messages.
	Transport func(t raftnode.Transport) raftnode.Transport
	// NewTicker, if not nil, returns a channel that delivers a tick once per interval. Raft counts these ticks to
	// measure its heartbeat interval and its election timeout. If nil, the system's clock is used.
	NewTicker func(interval time.Duration) (ticks <-chan time.Time, stop func())
	// Clock returns the current time for maintenance, and for checking the validity of certificates and JWTs.
	// Maintenance records this time, and compares it with the times that other members have recorded. If nil, the
	// system's clock is used.
	Clock   func() time.Time
	Clients Clients
	// OwnsProcess says that nothing but this member runs in the process. The member then runs the garbage collector
	// after its start, however small its store is.
	OwnsProcess bool
	// Release lets Upkeep's own tests imitate another release. The member names it to its peers, and accepts theirs.
	Release string
}

// Clients are constructors of clients for other services. They are passed as functions so that only programs that need
// them link the client libraries, which together make up a seventh of the server's binary.
type Clients struct {
	// OpenBackups opens the backup store at a location. If nil, only directories are supported. See snapshot/backup/s3.
	OpenBackups func(location string) (backup.Store, error)
	// OpenTracer connects to a trace collector. If nil, --enable-distributed-tracing is refused. See
	// server/tracing/otlp.
	OpenTracer func(tracing.Config) (tracing.Tracer, error)
}

// Disk replaces disk functions in tests. The zero value uses the real disk.
type Disk = boot.Disk

// Limits lets a test shrink limits that have no flag, so that little data reaches the code for much data. A field that
// is zero keeps its usual value.
type Limits struct {
	// MessageBytes and MessagesInFlight limit the entries that a leader sends to a follower.
	MessageBytes, MessagesInFlight int
	// CheckpointInterval and CheckpointChanges determine when a checkpoint of the index is due.
	CheckpointInterval time.Duration
	CheckpointChanges  int
	// WatchQueue, WatchFeed and WatchHistory set QueueEntries, FeedCommits and CatchUpRevisions of watch.Config.
	WatchQueue, WatchFeed, WatchHistory int
	// PieceDivisor makes the first chunks of background work smaller, and PieceTime lets each chunk take time.
	PieceDivisor int
	PieceTime    time.Duration
	// MemoryBytes is the memory for the requests of clients, and Descriptors the limit of open files.
	MemoryBytes int64
	Descriptors uint64
}
