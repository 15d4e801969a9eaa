package maintainer

import (
	"context"
	"time"

	"google.golang.org/grpc"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/raftnode"
)

// host is the member that is maintained. The other types of this package embed it, and add only their own state.
type host struct {
	*Member
	// These interfaces hide the fields of Member with the same names, so that each type can be tested without a cluster.
	Node      raft
	Transport network
	Log       commands
}

func newHost(of *Member) *host { return &host{of, of.Node, of.Transport, of.Log} }

func (h *host) Now() time.Time                 { return h.Clock() }
func (h *host) IsLeader() bool                 { return h.Node.IsLeader() }
func (h *host) LeaderChanged() <-chan struct{} { return h.Node.LeaderChanged() }
func (h *host) PlainLog() bool                 { return h.State.Cluster.PlainLog() }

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

// commands proposes commands to the log, implemented by proposal.Log.
type commands interface {
	Propose(ctx context.Context, r *pb.InternalRaftRequest) (any, error)
	ProposeOwn(ctx context.Context, r *pb.InternalRaftRequest) error
}
