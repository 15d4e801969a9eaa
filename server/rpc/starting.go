package rpc

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// errStarting refuses a call to a member that is not ready. Clients get the same code if they cannot connect. The text is the one by which
// etcd's Go client recognizes that a request was not executed, so it repeats even a write, with its next endpoint.
var errStarting = status.Error(codes.Unavailable, "there is no connection available")

// awaitReady returns nil as soon as the member may serve a call of the method. A member accepts connections before it is ready, but then
// answers only requests for its status, because its data and its users may be outdated.
//
// A call waits for only one election timeout, because the other endpoints of the client may have a majority. But a client repeats a call
// only a limited number of times, so without any wait it would give up long before its deadline.
func (s *service) awaitReady(ctx context.Context, method string) error {
	if s.opts.Ready == nil {
		return nil
	}
	select {
	case <-s.opts.Ready:
		return nil
	default:
	}
	if strings.HasSuffix(method, ".Maintenance/Status") || method == upkeepMethods+"Status" {
		return nil
	}
	select {
	case <-s.opts.Ready:
		return nil
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	case <-time.After(s.opts.ElectionTimeout):
		return errStarting
	}
}
