package rpc

import (
	"context"

	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/internal/keyrange"
	"github.com/upkeep-kv/upkeep/mvcc/watch"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/server/state/apierror"
)

// electionService serves elections. The leader is the caller whose key is first in the queue of the election. The
// value of that key is the leader's proclamation.
type electionService struct {
	v3electionpb.UnimplementedElectionServer
	queue
}

// Campaign blocks until the caller is the leader. If the call ends earlier, its key is removed from the queue. If the key was deleted
// in the meantime, for example because its lease has expired, Campaign returns ErrNotElected. (etcd returns success in this case.)
func (s *electionService) Campaign(
	ctx context.Context, r *v3electionpb.CampaignRequest,
) (*v3electionpb.CampaignResponse, error) {
	lease, err := s.session(ctx, r.Lease)
	if err != nil {
		return nil, err
	}
	p, header, isFirst, err := s.enter(ctx, r.Name, lease, r.Value, true)
	if err != nil {
		return nil, err
	}
	if !isFirst {
		if _, err := s.wait(ctx, p, apierror.ErrNotElected); err != nil {
			return nil, err
		}
	}
	return &v3electionpb.CampaignResponse{
		Header: header, Leader: &v3electionpb.LeaderKey{Name: r.Name, Key: p.key, Rev: p.rev, Lease: lease},
	}, nil
}

// Proclaim changes the value of the leader's key.
func (s *electionService) Proclaim(
	ctx context.Context, r *v3electionpb.ProclaimRequest,
) (*v3electionpb.ProclaimResponse, error) {
	if r.Leader == nil {
		return nil, apierror.ErrNoLeaderKey
	}
	lease, err := s.session(ctx, r.Leader.Lease)
	if err != nil {
		return nil, err
	}
	resp, err := s.txn(ctx, &pb.TxnRequest{
		Compare: []*pb.Compare{createdAt(r.Leader.Key, r.Leader.Rev)},
		Success: []*pb.RequestOp{putOp(&pb.PutRequest{Key: r.Leader.Key, Value: r.Value, Lease: lease})},
	})
	if err != nil {
		return nil, err
	}
	if !resp.Succeeded {
		return nil, apierror.ErrNotElected
	}
	return &v3electionpb.ProclaimResponse{Header: resp.Header}, nil
}

// Resign deletes the caller's key. The caller loses the leadership, or its place in the queue. If the key no longer exists,
// or was created again by another caller, Resign has no effect and returns no error.
func (s *electionService) Resign(ctx context.Context, r *v3electionpb.ResignRequest) (*v3electionpb.ResignResponse, error) {
	if r.Leader == nil {
		return nil, apierror.ErrNoLeaderKey
	}
	resp, err := s.txn(ctx, resignation(r.Leader.Key, r.Leader.Rev))
	if err != nil {
		return nil, err
	}
	return &v3electionpb.ResignResponse{Header: resp.Header}, nil
}

// Leader returns the key and value of the current leader, or apierror.ErrNoneElected.
func (s *electionService) Leader(ctx context.Context, r *v3electionpb.LeaderRequest) (*v3electionpb.LeaderResponse, error) {
	resp, err := s.first(ctx, queuePrefix(r.Name))
	if err != nil {
		return nil, err
	}
	if len(resp.Kvs) == 0 {
		return nil, apierror.ErrNoneElected
	}
	return &v3electionpb.LeaderResponse{Header: resp.Header, Kv: resp.Kvs[0]}, nil
}

// Observe sends the current leader, and then each change of the leader or of its value. It sends every value that the current leader
// sets. It skips a leader that resigns before Observe has read its key. It ends when the caller may no longer read the election.
func (s *electionService) Observe(
	r *v3electionpb.LeaderRequest, stream grpc.ServerStreamingServer[v3electionpb.LeaderResponse],
) error {
	ctx, prefix := stream.Context(), queuePrefix(r.Name)
	for {
		resp, err := s.first(ctx, prefix)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			return apierror.ErrObserveClosed // for any error, as in etcd
		}
		who, err := s.kv.access(ctx)
		if err != nil {
			return apierror.ErrObserveClosed
		}
		// If this function cancels a watcher, the next call of first fails.
		allowed := s.kv.stillReads(ctx, who, prefix, keyrange.PrefixEnd(prefix))
		header, leader := resp.Header, (*mvccpb.KeyValue)(nil)
		if len(resp.Kvs) > 0 {
			leader = resp.Kvs[0]
		} else {
			if leader, err = s.awaitCandidate(ctx, prefix, header.Revision+1, allowed); err != nil {
				return err
			}
			if leader == nil {
				continue
			}
			header = s.kv.header(&pb.ResponseHeader{Revision: leader.ModRevision})
		}
		rev := header.Revision
		if err := stream.Send(&v3electionpb.LeaderResponse{Header: header, Kv: leader}); err != nil {
			return err
		}
		err = s.follow(ctx, leader.Key, rev+1, allowed, func(rev int64, kv *mvccpb.KeyValue) error {
			return stream.Send(&v3electionpb.LeaderResponse{Header: s.kv.header(&pb.ResponseHeader{Revision: rev}), Kv: kv})
		})
		if err != nil {
			return err
		}
	}
}

// awaitCandidate blocks until a key with the prefix is put, at startRev or a later revision. It returns the pair as of that put. It
// watches the history, because a key that has already been deleted again would be missing in the current state. It returns nil if the
// history since startRev is compacted, or if allowed returns false.
func (s *electionService) awaitCandidate(
	ctx context.Context, prefix []byte, startRev int64, allowed func() bool,
) (first *mvccpb.KeyValue, err error) {
	err = s.events(ctx, func(r *watch.Response) (bool, error) {
		first = r.Events[0].Kv
		return false, nil
	}, watch.CreateOptions{Key: prefix, End: keyrange.PrefixEnd(prefix), StartRev: startRev, NoDelete: true, Allowed: allowed})
	return first, err
}

// follow calls onPut with the revision and the pair of each put of key, from startRev on. It returns when the key is deleted.
func (s *electionService) follow(
	ctx context.Context, key []byte, startRev int64, allowed func() bool, onPut func(int64, *mvccpb.KeyValue) error,
) error {
	return s.events(ctx, func(r *watch.Response) (bool, error) {
		for _, event := range r.Events {
			if event.Type == mvccpb.Event_DELETE {
				return false, nil
			}
			if err := onPut(r.Rev, event.Kv); err != nil {
				return false, err
			}
		}
		return true, nil
	}, watch.CreateOptions{Key: key, StartRev: startRev, Allowed: allowed})
}
