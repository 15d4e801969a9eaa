package rpc

import (
	"context"
	"time"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/quota/limits"
	"github.com/upkeep-kv/upkeep/server/budget"
	"github.com/upkeep-kv/upkeep/server/state/apply"
)

// kvService serves keys and values. The order of checks and all semantics are those of etcd.
//
// Handlers whose responses may be large return a value for the codec: the protobuf message, *encodedRange, or *reserved if memory is
// reserved for it. The generated interface allows only the first, so methods.go registers the handlers itself.
type kvService struct{ *service }

// Range reads a key or a range of keys, at the current revision or an earlier one.
func (s *kvService) Range(ctx context.Context, r *pb.RangeRequest) (any, error) {
	return s.timedRange(ctx, r, apply.Encodable(r))
}

// timedRange serves a range, and reports its duration. If encoded is set, the pairs are not decoded.
func (s *kvService) timedRange(ctx context.Context, r *pb.RangeRequest, encoded bool) (any, error) {
	if err := checkRange(r); err != nil {
		return nil, err
	}
	start := time.Now() // as in etcd, the duration includes the wait for the leader's read index
	resp, err := s.serveRange(ctx, r, encoded)
	took := time.Since(start)
	if log, slow := s.readDone("Range", took, err); slow {
		pairs, _ := countsOf(resp)
		log.Range(took, r, pairs, sizeOf(resp), err)
	}
	return resp, err
}

func (s *kvService) serveRange(ctx context.Context, r *pb.RangeRequest, encoded bool) (any, error) {
	allowed, err := s.beforeRange(ctx, r)
	if err != nil {
		return nil, err
	}
	if !encoded {
		return forCodec(s.readRange(ctx, allowed, r))
	}
	return s.encodeRange(ctx, allowed, r)
}

// beforeRange checks the permissions for a valid range request, and blocks until this member can serve it.
func (s *kvService) beforeRange(ctx context.Context, r *pb.RangeRequest) (access, error) {
	if !r.Serializable {
		if err := s.Reader.LinearizableRead(ctx); err != nil {
			return access{}, err
		}
	}
	allowed, err := s.reader(ctx, r.Key, r.RangeEnd)
	if err != nil || !s.Self.Limits.Active() {
		return allowed, err
	}
	return allowed, s.awaitTurn(ctx, allowed, limits.Range{Key: r.Key, End: r.RangeEnd})
}

// readRange reads a range, and decodes the pairs. The caller must release the returned reservation.
func (s *kvService) readRange(ctx context.Context, allowed access, r *pb.RangeRequest) (
	resp *pb.RangeResponse, reserved *budget.Reservation, err error,
) {
	reserved, err = s.readWithin(ctx, allowed, 2, reading{
		read: func(ctx context.Context, maxBytes int64) (bytes int64, err error) {
			resp, err = s.Reader.Range(ctx, r, maxBytes)
			return int64(resp.SizeVT()), err
		},
		drop: func() { resp = nil },
		// A sort estimates its size from the whole range, and a sorted stream keeps its reservation until the end.
		tight: r.SortTarget != pb.RangeRequest_KEY,
	})
	if err != nil {
		return nil, nil, err
	}
	s.header(resp.Header)
	return resp, reserved, nil
}

func (s *kvService) Put(ctx context.Context, r *pb.PutRequest) (any, error) {
	command := &pb.InternalRaftRequest{Put: r}
	if err := s.Space.Admit(ctx, command); err != nil {
		return nil, err
	}
	if err := checkPut(r); err != nil {
		return nil, err
	}
	if !r.PrevKv {
		return propose[*pb.PutResponse](ctx, s.service, command)
	}
	return forCodec(proposeReserved[*pb.PutResponse](ctx, s.service, command))
}

func (s *kvService) DeleteRange(ctx context.Context, r *pb.DeleteRangeRequest) (any, error) {
	if err := checkDeleteRange(r); err != nil {
		return nil, err
	}
	return forCodec(proposeReserved[*pb.DeleteRangeResponse](ctx, s.service, &pb.InternalRaftRequest{DeleteRange: r}))
}

// Txn executes a transaction. It goes through the log, unless it is read-only.
func (s *kvService) Txn(ctx context.Context, r *pb.TxnRequest) (any, error) {
	command := &pb.InternalRaftRequest{Txn: r}
	if err := s.Space.Admit(ctx, command); err != nil {
		return nil, err
	}
	if err := checkTxn(r, int(s.Self.Config.MaxTxnOps)); err != nil {
		return nil, err
	}
	if !readOnly(r) {
		return forCodec(proposeReserved[*pb.TxnResponse](ctx, s.service, command))
	}
	resp, reserved, err := s.readTxn(ctx, r)
	if err != nil {
		return nil, err
	}
	s.header(resp.Header)
	return withReservation(resp, reserved), nil
}

func (s *kvService) readTxn(ctx context.Context, r *pb.TxnRequest) (resp *pb.TxnResponse, reserved *budget.Reservation, err error) {
	if !serializable(r) {
		if err := s.Reader.LinearizableRead(ctx); err != nil {
			return nil, nil, err
		}
	}
	defer func(start time.Time) { // as in etcd, without the wait for the read index
		took := time.Since(start)
		if log, slow := s.readDone("ReadonlyTxn", took, err); slow {
			log.ReadTxn(took, r, resp, err)
		}
	}(time.Now())
	allowed, err := s.access(ctx)
	if err != nil {
		return nil, nil, err
	}
	if allowed.auth != nil {
		if err := apply.AuthorizeReadTxn(allowed.auth, allowed.id, r); err != nil {
			return nil, nil, err
		}
	}
	if err := s.awaitTurn(ctx, allowed, rangesOf(r)...); err != nil {
		return nil, nil, err
	}
	reserved, err = s.readWithin(ctx, allowed, 2, reading{
		read: func(ctx context.Context, maxBytes int64) (bytes int64, err error) {
			resp, err = s.Reader.Txn(ctx, r, maxBytes)
			return int64(resp.SizeVT()), err
		},
		drop: func() { resp = nil },
	})
	return resp, reserved, err
}

// Compact compacts the history. If r.Physical is set, it blocks until the old revisions are deleted. If the revision was
// already compacted, it also blocks before it returns the error, because the deletion may still be running.
func (s *kvService) Compact(ctx context.Context, r *pb.CompactionRequest) (*pb.CompactionResponse, error) {
	if err := s.requireRoot(ctx); err != nil {
		return nil, err
	}
	value, err := s.propose(ctx, &pb.InternalRaftRequest{Compaction: r})
	result, ok := value.(apply.CompactResult)
	if ok && r.Physical && result.Done() != nil {
		select {
		case <-result.Done():
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	if err != nil {
		return nil, err
	}
	return &pb.CompactionResponse{Header: result.GetHeader()}, nil
}
