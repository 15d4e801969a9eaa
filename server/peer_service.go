package server

import (
	"context"
	"errors"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/server/apply"
	"github.com/upkeep-kv/upkeep/server/internal/like"
	"github.com/upkeep-kv/upkeep/server/maintainer"
	"github.com/upkeep-kv/upkeep/server/member"
	"github.com/upkeep-kv/upkeep/server/membership"
	"github.com/upkeep-kv/upkeep/server/peers"
	"github.com/upkeep-kv/upkeep/server/rpc"
)

// peerService implements transport.Forwarder: the calls between members, except for raft messages.
type peerService struct {
	*peers.Images          // receives images of databases
	imageSender            // sends copies of the database
	maintainer.PeerService // serves the leader's maintenance planning

	clusterID  uint64
	lineage    func() uint64
	cluster    *member.Cluster
	leadership *membership.Leadership
	leases     leases
	members    membership.Changer
	like       *like.Etcd // nil without --like=etcd
}

// Members returns the membership as this member has applied it.
func (p peerService) Members(context.Context, *peerpb.MembersRequest) (*peerpb.MembersResponse, error) {
	return &peerpb.MembersResponse{
		ClusterId:      p.clusterID,
		Members:        p.members.Members(),
		Removed:        p.cluster.Removed(),
		ClusterVersion: p.cluster.Version(),
		Lineage:        new(p.lineage()),
	}, nil
}

// LeaseKeepAlive renews a lease. It fails unless this member is the leader.
func (p peerService) LeaseKeepAlive(ctx context.Context, req *pb.LeaseKeepAliveRequest) (*pb.LeaseKeepAliveResponse, error) {
	if p.like != nil {
		if err := p.like.AwaitRenewal(ctx); err != nil {
			return nil, rpc.Status(err)
		}
	}
	return membership.LeaderOnly(ctx, p.leadership, req.ID, p.leases.renewHere)
}

// LeaseTimeToLive returns the remaining time of a lease. It fails unless this member is the leader.
func (p peerService) LeaseTimeToLive(ctx context.Context, req *pb.LeaseTimeToLiveRequest) (*pb.LeaseTimeToLiveResponse, error) {
	return membership.LeaderOnly(ctx, p.leadership, req, p.leases.timeToLiveHere)
}

// MemberPromote promotes a learner. It fails unless this member is the leader.
func (p peerService) MemberPromote(ctx context.Context, req *pb.MemberPromoteRequest) (*pb.MemberPromoteResponse, error) {
	return membership.LeaderOnly(ctx, p.leadership, req.ID, p.members.PromoteHere)
}

// Readmit replaces a member that lost its log with a new learner at the same peer URLs, and returns the new membership.
func (p peerService) Readmit(ctx context.Context, r *peerpb.ReadmitRequest) (*peerpb.MembersResponse, error) {
	if r.ClusterId != p.clusterID {
		return nil, status.Errorf(codes.FailedPrecondition, "this member belongs to cluster %s", identity.Hex(p.clusterID))
	}
	if err := p.members.Readmit(ctx, r.MemberId, r.PeerUrls); err != nil {
		return nil, rpc.Status(err)
	}
	return p.Members(ctx, nil)
}

// imageSender sends copies of this member's database to other members.
type imageSender struct {
	node      *raftnode.Node
	machine   *apply.Machine
	transport *transport.Transport
	life      *lifetime
	logger    *zap.Logger
}

// RequestImage starts to send a copy of this member's database to another member. receiver is the ID of that member, and name is the name
// under which it expects the copy. The response contains the applied index and the size of the copy.
//
// If asApplied is false, the copy includes all entries that were committed before the call, which requires a quorum. If it is true, the
// copy includes only the entries that this member has already applied.
func (i imageSender) RequestImage(ctx context.Context, receiver uint64, name string, asApplied bool) (*peerpb.ImageResponse, error) {
	if !asApplied {
		if err := i.node.LinearizableRead(ctx); err != nil {
			return nil, err
		}
	}
	snap, err := i.machine.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	if i.life.isStopping() {
		return nil, errors.Join(errors.New("this member is stopping"), snap.Close())
	}
	i.life.background.Go(func() {
		if err := i.transport.SendImage(context.Background(), receiver, name, snap); err != nil {
			i.logger.Warn("failed to send a database image to a member", zap.String("remote-peer-id", identity.Hex(receiver)), zap.Error(err))
		}
	})
	return &peerpb.ImageResponse{Index: snap.Index, SizeBytes: uint64(snap.Size)}, nil
}
