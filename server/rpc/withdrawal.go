package rpc

import (
	"context"
	"path"
	"strings"
)

// Withdrawal tells whether a member has withdrawn from its clients, because its database is damaged.
type Withdrawal interface {
	// Refusal returns the error for clients, or nil if the member serves them. It is called for each message.
	Refusal() error
	// Serving returns a context that ends soon after Refusal begins to return an error, with this error as its cause.
	Serving() context.Context
}

// refusal returns an error if the member has withdrawn, and the method is not needed for its repair.
func (s *service) refusal(method string) error {
	if s.opts.Withdrawal == nil {
		return nil
	}
	if err := s.opts.Withdrawal.Refusal(); err != nil && !survivesWithdrawal(method) {
		return err
	}
	return nil
}

// survivesWithdrawal reports whether a damaged member serves a method. These methods return no keys.
func survivesWithdrawal(method string) bool {
	switch path.Base(method) {
	case "Snapshot":
		return false
	case "Authenticate", "MemberList":
		return true
	}
	return isForOperators(method) || strings.Contains(method, ".Maintenance/") ||
		strings.HasPrefix(method, "/grpc.reflection.")
}

// untilWithdrawn is like untilLeaving, but a long-lived call also ends when the member withdraws.
func (i *interceptors) untilWithdrawn(ctx context.Context, method string) (context.Context, func()) {
	ctx, leave := i.untilLeaving(ctx, method)
	if i.opts.Withdrawal == nil || !isLongLived(method) || survivesWithdrawal(method) {
		return ctx, leave
	}
	serving := i.opts.Withdrawal.Serving()
	ctx, cancel := context.WithCancelCause(ctx)
	forget := context.AfterFunc(serving, func() { cancel(context.Cause(serving)) })
	return ctx, func() {
		forget()
		cancel(nil)
		leave()
	}
}
