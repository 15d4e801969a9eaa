package rpc

import (
	"context"
	"errors"
	"fmt"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/state/apply"
	"github.com/upkeep-kv/upkeep/server/state/auth"
)

// propose adds a client's command to the log, and returns the response after this member has applied it.
func propose[T answer](ctx context.Context, s *service, r *pb.InternalRaftRequest) (T, error) {
	return answerOf[T](s.propose(ctx, r))
}

// propose returns the result of apply, such as a *pb.PutResponse for a put. It takes four steps:
//
//	awaitLimits   block until the limits of the user and of the prefix allow the write
//	sign          add the caller's name to the command, so that apply can check the permissions
//	toLog         add it to the log, and wait until it is applied
//	header        set the remaining fields in the header of the response
func (s *service) propose(ctx context.Context, r *pb.InternalRaftRequest) (any, error) {
	if apply.NeedsRoot(r) {
		if err := s.requireCurrentRoot(ctx); err != nil {
			return nil, err
		}
	}
	done, err := s.awaitLimits(ctx, r)
	if err != nil {
		return nil, err
	}
	defer done()
	return s.proposeAdmitted(ctx, r)
}

// awaitLimits blocks until the limits of the user and of the prefix allow r. The caller must call release when
// r was applied or has failed.
func (s *service) awaitLimits(ctx context.Context, r *pb.InternalRaftRequest) (release func(), err error) {
	if !s.Self.Limits.Active() || (r.Put == nil && r.DeleteRange == nil && r.Txn == nil) {
		return func() {}, nil
	}
	who, err := s.access(ctx)
	if err != nil {
		return nil, err
	}
	if who.auth != nil && !apply.MayWrite(who.auth, who.id, r) {
		return func() {}, nil // apply will refuse the command, so it must not use up limits that other writes need
	}
	return s.Self.Limits.Write(ctx, r, who.id.Username, func() string { return addressOf(ctx) })
}

// proposeAdmitted takes the steps after awaitLimits.
func (s *service) proposeAdmitted(ctx context.Context, r *pb.InternalRaftRequest) (any, error) {
	for {
		signed, err := s.sign(ctx, r)
		if err != nil {
			return nil, err
		}
		value, err := s.toLog(ctx, r)
		if !signed && errors.Is(err, auth.ErrUserEmpty) && s.Self.Auth.Enabled() {
			// Authentication was enabled by an entry that this member had not applied when the call started. Try
			// again, because the client may have sent a token.
			continue
		}
		if err == nil {
			s.Writers.Applied(r, value, addressOf(ctx))
		}
		if a, ok := value.(answer); ok && a.GetHeader() != nil {
			s.header(a.GetHeader())
		}
		return value, err
	}
}

func (s *service) toLog(ctx context.Context, r *pb.InternalRaftRequest) (any, error) {
	if s.Like == nil {
		return s.Self.Log.Propose(ctx, r)
	}
	return s.Like.Propose(ctx, r)
}

// sign adds the name of the caller to r. It returns false if authentication is off.
func (s *service) sign(ctx context.Context, r *pb.InternalRaftRequest) (signed bool, err error) {
	if !s.Self.Auth.Enabled() {
		return false, nil
	}
	if r.Authenticate != nil {
		return true, nil // this command already contains the name of the user
	}
	id, err := s.identity(ctx)
	if err != nil {
		return false, err
	}
	r.Header = &pb.RequestHeader{Username: id.Username, AuthRevision: id.Revision}
	return true, nil
}

// answer is the response that apply returns for a client's command. Its header contains the revision at which the command was applied.
type answer interface{ GetHeader() *pb.ResponseHeader }

// answerOf converts the result of a proposal to T.
func answerOf[T answer](value any, err error) (T, error) {
	var none T
	if err != nil {
		return none, err
	}
	resp, ok := value.(T)
	if !ok {
		return none, fmt.Errorf("rpc: apply returned a %T, want a %T", value, none)
	}
	return resp, nil
}
