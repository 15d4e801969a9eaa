package rpc

import (
	"context"
	"strings"
	"time"
)

// A client may open a watch stream, create a watcher, and put the watched key right after that. The handler of the put
// often starts before the handler of the watch. The watch would then start too late, and miss the event that the client
// waits for. Therefore the revision is recorded when the stream arrives: the server calls noteArrival for each stream, in the
// order in which the streams arrive on a connection.

// maxArrivalAge is the maximum time between the arrival of a stream and its first request. If the request arrives later, the
// watch starts at the revision that is current at that moment.
const maxArrivalAge = 100 * time.Millisecond

// arrival records when a stream arrived, and the revision of the store at that time.
type arrival struct {
	revision int64
	at       time.Time
}

type arrivalKey struct{}

// noteArrival records the arrival of a watch stream in its context.
func (s *service) noteArrival(ctx context.Context, method string) context.Context {
	if !strings.HasSuffix(method, "/Watch") {
		return ctx
	}
	return context.WithValue(ctx, arrivalKey{}, arrival{s.newHeader().Revision, time.Now()})
}

// arrivedWith returns the revision that the store had when the stream of ctx arrived. It returns 0 if the stream arrived
// more than 100 ms ago (maxArrivalAge), or if its arrival was not recorded.
func arrivedWith(ctx context.Context) int64 {
	if a, ok := ctx.Value(arrivalKey{}).(arrival); ok && time.Since(a.at) < maxArrivalAge {
		return a.revision
	}
	return 0
}
