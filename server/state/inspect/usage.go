package inspect

import (
	"bytes"
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

// Usage sums up the space that keys take, by prefix. About once a second, it calls send with the partial sums.
func (m Inspector) Usage(
	ctx context.Context, r *inspectpb.UsageRequest, send func(*inspectpb.UsageResponse) error,
) error {
	request, err := proto.Marshal(r)
	if err != nil {
		return err
	}
	whole, err := m.surveys.ask(ctx, string(request), send, func(report func(*inspectpb.UsageResponse) error) (*inspectpb.UsageResponse, error) {
		return m.keys().usage(ctx, r, m.Backend.Sizes().Live(), report)
	})
	if err != nil {
		return err
	}
	return send(whole)
}

const (
	usualDepth, mostDepth   = 1, 32
	usualGroups, mostListed = 50, 10000
)

// usage reads the whole history, and calls report with the partial sums about once a second. allBytes is the estimated size of the history,
// from which clients calculate the progress.
func (k keys) usage(
	ctx context.Context, r *inspectpb.UsageRequest, allBytes int64, report func(*inspectpb.UsageResponse) error,
) (*inspectpb.UsageResponse, error) {
	depth, err := limit("depth", int64(r.Depth), usualDepth, mostDepth)
	if err != nil {
		return nil, err
	}
	listed, err := limit("limit", r.Limit, usualGroups, mostListed)
	if err != nil {
		return nil, err
	}
	revisions := k.revisions()
	key, end := orAll(r.Key, r.RangeEnd)
	g := newGroups(commonPrefix(key, end), depth)
	answer := func(read int64) *inspectpb.UsageResponse {
		resp := &inspectpb.UsageResponse{Member: k.self(), Revisions: revisions, Total: g.all.usage(), ReadBytes: read, AllBytes: max(read, allBytes)}
		resp.Groups, resp.Rest = g.largest(listed)
		return resp
	}
	sent, read := time.Now(), int64(0)
	err = k.Survey(ctx, inRange(key, end), g.add, func(soFar int64) error {
		if read = soFar; time.Since(sent) < reportEvery {
			return nil
		}
		sent = time.Now()
		return report(answer(read))
	})
	switch err {
	case nil:
		resp := answer(read)
		resp.AllBytes, resp.Done = read, true
		return resp, nil
	case mvcc.ErrReplaced:
		return nil, status.Error(codes.Unavailable, "the database was replaced during the request: try again")
	}
	return nil, err
}

// inRange returns a function that reports whether a key is in the range of a request.
func inRange(key, end []byte) func([]byte) bool {
	switch {
	case len(end) == 0:
		return func(k []byte) bool { return bytes.Equal(k, key) }
	case len(end) == 1 && end[0] == 0:
		return func(k []byte) bool { return bytes.Compare(k, key) >= 0 }
	}
	return func(k []byte) bool { return bytes.Compare(k, key) >= 0 && bytes.Compare(k, end) < 0 }
}

// commonPrefix returns the prefix that all keys in a range have in common. It returns nil unless the range is a single key or consists of
// all keys with a prefix.
func commonPrefix(key, end []byte) []byte {
	if len(end) == 0 {
		return key
	}
	if n := len(end); len(key) == n && bytes.Equal(key[:n-1], end[:n-1]) && key[n-1]+1 == end[n-1] {
		return key
	}
	return nil
}
