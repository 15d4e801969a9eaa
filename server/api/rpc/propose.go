package rpc

import (
	"context"
	"errors"
	"fmt"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/quota/limits"
	"github.com/upkeep-kv/upkeep/quota/writers"
	"github.com/upkeep-kv/upkeep/server/state/apply"
	"github.com/upkeep-kv/upkeep/server/state/auth"
)

// clientLog is the Proposer for all services. It processes a client's command in four steps:
//
//	admit      block until the limits of the user and of the prefix allow the write
//	sign       add the caller's name to the command, so that apply can check the permissions
//	Propose    add it to the log, and wait until it is applied
//	complete   set the remaining fields in the header of the response
type clientLog struct {
	log     Proposer
	store   KV
	limits  *limits.Limits
	writers *writers.Table
	callers callers
	headers Headers
}

// Propose implements Proposer.
func (l clientLog) Propose(ctx context.Context, r *pb.InternalRaftRequest) (any, error) {
	if apply.NeedsRoot(r) {
		if err := l.callers.requireCurrentRoot(ctx, l.store); err != nil {
			return nil, err
		}
	}
	done, err := l.admit(ctx, r)
	if err != nil {
		return nil, err
	}
	defer done()
	return l.proposeAdmitted(ctx, r)
}

// admit blocks until the limits of the user and of the prefix allow r. The caller must call release when r was
// applied or has failed.
func (l clientLog) admit(ctx context.Context, r *pb.InternalRaftRequest) (release func(), err error) {
	if !l.limits.Active() || r.Put == nil && r.DeleteRange == nil && r.Txn == nil {
		return func() {}, nil
	}
	who, err := l.callers.access(ctx)
	if err != nil {
		return nil, err
	}
	if who.auth != nil && !apply.MayWrite(who.auth, who.id, r) {
		return func() {}, nil // apply will refuse the command, so it must not use up limits that other writes need
	}
	return l.limits.Write(ctx, r, who.id.Username, func() string { return addressOf(ctx) })
}

func (l clientLog) proposeAdmitted(ctx context.Context, r *pb.InternalRaftRequest) (any, error) {
	for {
		signed, err := l.sign(ctx, r)
		if err != nil {
			return nil, err
		}
		value, err := l.log.Propose(ctx, r)
		if !signed && errors.Is(err, auth.ErrUserEmpty) && l.callers.auth.Enabled() {
			// Authentication was enabled by an entry that this member had not applied when the call started. Try
			// again, because the client may have sent a token.
			continue
		}
		if err == nil {
			l.writers.Applied(r, value, addressOf(ctx))
		}
		if a, ok := value.(answer); ok && a.GetHeader() != nil {
			complete(a.GetHeader(), l.headers)
		}
		return value, err
	}
}

// sign adds the name of the caller to r. It returns false if authentication is off.
func (l clientLog) sign(ctx context.Context, r *pb.InternalRaftRequest) (signed bool, err error) {
	if !l.callers.auth.Enabled() {
		return false, nil
	}
	if r.Authenticate != nil {
		return true, nil // this command already contains the name of the user
	}
	id, err := l.callers.identity(ctx)
	if err != nil {
		return false, err
	}
	r.Header = &pb.RequestHeader{Username: id.Username, AuthRevision: id.Revision}
	return true, nil
}

// answer is the response that apply returns for a client's command. Its header contains the revision at which the command was applied.
type answer interface{ GetHeader() *pb.ResponseHeader }

// propose adds r to the log, and returns the response after r was applied.
func propose[T answer](ctx context.Context, p Proposer, r *pb.InternalRaftRequest) (T, error) {
	return answerOf[T](p.Propose(ctx, r))
}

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
