package executor

import (
	"context"
	"time"

	"google.golang.org/grpc"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/raftnode"
)

// These interfaces stand for the parts of a Member that need a cluster, so that each type can be tested without one.

// raft is the member's raft node, implemented by *raftnode.Node.
type raft interface {
	IsLeader() bool
	Lead() uint64
	LeaderChanged() <-chan struct{}
	LinearizableRead(ctx context.Context) error
	CommittedIndex() uint64
	AppliedIndex() uint64
	Status() raftnode.Status
	KeptLog() (keptBytes, limitBytes int64)
	StopsEtcd() uint64
}

// network connects to the other members, implemented by *transport.Transport.
type network interface {
	Conn(id uint64) (grpc.ClientConnInterface, error)
	// EtcdVersion returns the version of a member that runs etcd. ok is false for members that run Upkeep, and for unknown members.
	EtcdVersion(id uint64) (version string, ok bool)
}

// links also knows the state of the connections, implemented by *transport.Transport.
type links interface {
	network
	// Answers reports whether another member answers a call.
	Answers(ctx context.Context, id uint64) bool
	// Silence returns how long another member has been unreachable.
	Silence(id uint64) (silent time.Duration, heard, known bool)
	// ActiveSince returns the start of the current connection to another member.
	ActiveSince(id uint64) time.Time
	// RoomForState returns the disk space that this member needs to receive the leader's state; 0 unless it lacks that.
	RoomForState(applied uint64) int64
}

// commands proposes commands to the log, implemented by proposal.Log.
type commands interface {
	Propose(ctx context.Context, r *pb.InternalRaftRequest) (any, error)
	ProposeOwn(ctx context.Context, r *pb.InternalRaftRequest) error
}
