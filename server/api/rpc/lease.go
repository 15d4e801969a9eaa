package rpc

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"sync/atomic"

	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/mvcc/lease"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// leaseService serves leases.
type leaseService struct {
	pb.UnimplementedLeaseServer
	*service
	// lastID is the last ID that this member has chosen. Leases are stored in the order of their IDs, so consecutive
	// ones share a page of the database, whereas each random one would rewrite a page of its own.
	lastID atomic.Int64
}

func newLeaseService(s *service) *leaseService {
	leases := &leaseService{service: s}
	// A random start keeps members and their restarts apart. The upper half of the range gives all IDs the same length.
	const first, reserve = 1 << 62, 1 << 56
	leases.lastID.Store(first + rand.Int64N(first-reserve))
	return leases
}

// LeaseGrant creates a lease. If the client has sent no ID, one is chosen before the command
// is proposed, so that all members use the same.
func (s *leaseService) LeaseGrant(ctx context.Context, r *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	command := &pb.InternalRaftRequest{LeaseGrant: r}
	if err := s.Space.Admit(ctx, command); err != nil {
		return nil, err
	}
	if err := s.requireUser(ctx); err != nil {
		return nil, err
	}
	chosen := r.ID == 0
	for {
		if chosen {
			r.ID = s.lastID.Add(1)
		}
		if err := s.Leases.DetachOrphans(ctx, r.ID); err != nil {
			return nil, err
		}
		resp, err := propose[*pb.LeaseGrantResponse](ctx, s.service, command)
		if chosen && errors.Is(err, lease.ErrExists) {
			continue // a client has chosen this ID for another lease
		}
		return resp, err
	}
}

// LeaseRevoke deletes a lease and its keys. The permissions of the caller are checked during apply.
func (s *leaseService) LeaseRevoke(ctx context.Context, r *pb.LeaseRevokeRequest) (*pb.LeaseRevokeResponse, error) {
	if err := s.requireUser(ctx); err != nil {
		return nil, err
	}
	return propose[*pb.LeaseRevokeResponse](ctx, s.service, &pb.InternalRaftRequest{LeaseRevoke: r})
}

// LeaseKeepAlive renews each lease that the client sends, and returns its TTL. For an unknown lease, it
// returns a TTL of 0, and the stream continues.
func (s *leaseService) LeaseKeepAlive(
	stream grpc.BidiStreamingServer[pb.LeaseKeepAliveRequest, pb.LeaseKeepAliveResponse],
) error {
	ctx := stream.Context()
	requests := receive(ctx, stream.Recv)
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case got := <-requests:
			if errors.Is(got.err, io.EOF) {
				return nil
			}
			if got.err != nil {
				s.failed("receive", "lease-keepalive", got.err)
				return got.err
			}
			resp, err := s.keepAlive(ctx, got.message.ID)
			if err != nil {
				return err
			}
			if err := stream.Send(resp); err != nil {
				s.failed("send", "lease-keepalive", err)
				return err
			}
		}
	}
}

func (s *leaseService) keepAlive(ctx context.Context, id int64) (*pb.LeaseKeepAliveResponse, error) {
	if err := s.mayKeepAlive(ctx, id); err != nil {
		return nil, err
	}
	resp, err := s.Leases.Renew(ctx, id)
	if err != nil {
		return nil, err
	}
	s.header(resp.Header)
	return resp, nil
}

// mayKeepAlive returns an error unless the caller may write every key of the lease.
func (s *leaseService) mayKeepAlive(ctx context.Context, id int64) error {
	allowed, err := s.access(ctx)
	if err != nil || allowed.auth == nil {
		return err
	}
	if err := allowed.auth.CheckUser(allowed.id); err != nil {
		return err
	}
	return each(allowed, s.Leases.Keys(id), allowed.write)
}

// each calls the function check with every key, and returns the first error. It skips the checks if the caller has the
// role root.
func each[K ~string | ~[]byte](allowed access, keys []K, check func(key, end []byte) error) error {
	if allowed.auth == nil || len(keys) == 0 || allowed.auth.CheckRoot(allowed.id) == nil {
		return nil
	}
	for _, key := range keys {
		if err := check([]byte(key), nil); err != nil {
			return err
		}
	}
	return nil
}

// LeaseTimeToLive returns the TTL of a lease and, if requested, its keys. This requires the permission to read the keys.
func (s *leaseService) LeaseTimeToLive(
	ctx context.Context, r *pb.LeaseTimeToLiveRequest,
) (*pb.LeaseTimeToLiveResponse, error) {
	if err := s.requireUser(ctx); err != nil {
		return nil, err
	}
	resp, err := s.Leases.TimeToLive(ctx, r)
	if err != nil {
		return nil, err
	}
	if len(resp.Keys) > 0 {
		allowed, err := s.access(ctx)
		if err != nil {
			return nil, err
		}
		if err := each(allowed, resp.Keys, allowed.read); err != nil {
			return nil, err
		}
	}
	s.header(resp.Header)
	return resp, nil
}

// LeaseLeases returns all leases. This requires the permission to read all keys that are attached to a lease.
//
// Like etcd, it does not start with a linearizable read, because it must work during an outage, even before the loss of
// the leader is noticed. The result includes all leases that were granted through this member.
func (s *leaseService) LeaseLeases(ctx context.Context, _ *pb.LeaseLeasesRequest) (*pb.LeaseLeasesResponse, error) {
	if err := s.requireUser(ctx); err != nil {
		return nil, err
	}
	header, ids := s.newHeader(), s.Self.Lessor.List()
	allowed, err := s.access(ctx)
	if err != nil {
		return nil, err
	}
	if allowed.auth != nil {
		for _, id := range ids {
			if err := each(allowed, s.Leases.Keys(id), allowed.read); err != nil {
				return nil, err
			}
		}
	}
	resp := &pb.LeaseLeasesResponse{Header: header, Leases: make([]*pb.LeaseStatus, len(ids))}
	for i, id := range ids {
		resp.Leases[i] = &pb.LeaseStatus{ID: id}
	}
	return resp, nil
}
