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

// startGate keeps calls from a member that accepts connections before it is ready. Such a member answers only requests for its status, because
// its data and its users may be outdated.
type startGate struct {
	ready <-chan struct{} // Options.Ready
	// patience is how long a call waits. It is short, because the other endpoints of the client may have a majority. But a client repeats a
	// call only a limited number of times, so without any wait it would give up long before its deadline.
	patience time.Duration
}

// await returns nil as soon as the member may serve a call of the method.
func (g startGate) await(ctx context.Context, method string) error {
	if g.ready == nil {
		return nil
	}
	select {
	case <-g.ready:
		return nil
	default:
	}
	if strings.HasSuffix(method, ".Maintenance/Status") || method == operatorMethods+"Status" {
		return nil
	}
	select {
	case <-g.ready:
		return nil
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	case <-time.After(g.patience):
		return errStarting
	}
}
