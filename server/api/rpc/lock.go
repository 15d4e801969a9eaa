package rpc

import (
	"context"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
	"github.com/upkeep-kv/upkeep/server/state/apierror"
)

// lockService serves locks. Each lock has a queue of keys. The caller whose key is first in the queue holds the lock.
type lockService struct {
	v3lockpb.UnimplementedLockServer
	queue
}

// Lock blocks until the caller holds the lock. If the call ends earlier, its key is removed from the queue.
func (s *lockService) Lock(ctx context.Context, r *v3lockpb.LockRequest) (*v3lockpb.LockResponse, error) {
	lease, err := s.session(ctx, r.Lease)
	if err != nil {
		return nil, err
	}
	p, header, isFirst, err := s.enter(ctx, r.Name, lease, nil, false)
	if err != nil {
		return nil, err
	}
	if !isFirst {
		if header, err = s.wait(ctx, p, apierror.ErrLockExpired); err != nil {
			return nil, err
		}
	}
	return &v3lockpb.LockResponse{Header: header, Key: p.key}, nil
}

// Unlock deletes a key of a lock. It does not check to whom the key belongs, and succeeds if the key does not exist.
func (s *lockService) Unlock(ctx context.Context, r *v3lockpb.UnlockRequest) (*v3lockpb.UnlockResponse, error) {
	resp, err := textOnly(s.kv.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: r.Key}))
	if err != nil {
		return nil, err
	}
	return &v3lockpb.UnlockResponse{Header: resp.Header}, nil
}
