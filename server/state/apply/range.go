package apply

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/upkeep-kv/upkeep/mvcc"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// ranger reads pairs. It is either a write transaction, which also reads its own writes, or a reader.
type ranger interface {
	Range(key, end []byte, opt mvcc.RangeOptions) (*mvcc.RangeResult, error)
}

// Reader reads pairs. The store and its read transactions implement it.
type Reader interface {
	Range(ctx context.Context, key, end []byte, opt mvcc.RangeOptions) (*mvcc.RangeResult, error)
}

// reader adapts a Reader to ranger, with the context of one call.
type reader struct {
	ctx context.Context
	Reader
}

func (r reader) Range(key, end []byte, opt mvcc.RangeOptions) (*mvcc.RangeResult, error) {
	return r.Reader.Range(r.ctx, key, end, opt)
}

// Within returns a Reader whose ranges together need at most maxBytes of memory. A range that exceeds this fails with a
// *mvcc.TooLargeError. 0 means no limit. The result must not be used concurrently.
func Within(r Reader, maxBytes int64) Reader {
	if maxBytes == 0 {
		return r
	}
	return &limited{r, maxBytes}
}

type limited struct {
	Reader
	left int64
}

func (l *limited) Range(ctx context.Context, key, end []byte, opt mvcc.RangeOptions) (*mvcc.RangeResult, error) {
	opt.MaxBytes = max(l.left, 1)
	found, err := l.Reader.Range(ctx, key, end, opt)
	if err == nil {
		l.left -= found.Bytes
	}
	return found, err
}

// Range returns the response to a range request. Only the revision is set in its header.
func Range(ctx context.Context, r Reader, req *pb.RangeRequest) (*pb.RangeResponse, error) {
	return RangeWithin(ctx, r, req, 0)
}

// RangeWithin is like Range, but returns a *mvcc.TooLargeError if the pairs need more than maxBytes of memory. 0 means no limit.
func RangeWithin(ctx context.Context, r Reader, req *pb.RangeRequest, maxBytes int64) (*pb.RangeResponse, error) {
	opt := storeOptions(req, maxBytes)
	found, err := r.Range(ctx, req.Key, rangeEnd(req.RangeEnd), opt)
	if err != nil {
		return nil, err
	}
	return arrange(found, req, opt), nil
}

// sampleBytes is the size of the sample from which the size of a range is estimated.
const sampleBytes = 64 << 10

// RangeBytes estimates the memory for the response to a range request. The result is exact for small responses.
func RangeBytes(ctx context.Context, r Reader, req *pb.RangeRequest) (int64, error) {
	opt := storeOptions(req, sampleBytes)
	opt.SizeOnly = true
	found, err := r.Range(ctx, req.Key, rangeEnd(req.RangeEnd), opt)
	if tooLarge := new(mvcc.TooLargeError); errors.As(err, &tooLarge) {
		return tooLarge.Estimate, nil
	}
	if err != nil {
		return 0, err
	}
	return found.Bytes, nil
}

// storeOptions returns the options for those parts of a request that the store handles itself. If there are no filters, and
// the limit applies in key order, the store reads one pair more than the limit. This shows whether there are more pairs.
func storeOptions(req *pb.RangeRequest, maxBytes int64) mvcc.RangeOptions {
	opt := mvcc.RangeOptions{
		Rev:       req.Revision,
		CountOnly: req.CountOnly,
		KeysOnly:  req.KeysOnly && req.SortTarget != pb.RangeRequest_VALUE,
		MaxBytes:  maxBytes,
	}
	if req.Limit > 0 && !hasFilters(req) && inKeyOrder(req) {
		opt.Limit = req.Limit + 1
	}
	return opt
}

// arrange filters, sorts and truncates the pairs that the store has returned for opt.
func arrange(found *mvcc.RangeResult, req *pb.RangeRequest, opt mvcc.RangeOptions) *pb.RangeResponse {
	resp, header := withHeader[pb.RangeResponse](found.Rev)
	resp.Header, resp.Count = header, found.Count
	if req.CountOnly {
		return resp
	}
	kvs := found.KVs
	if hasFilters(req) {
		kvs = slices.DeleteFunc(kvs, func(kv *mvccpb.KeyValue) bool { return !passes(req, kv) })
	}
	sortPairs(kvs, req)
	if req.Limit > 0 && int64(len(kvs)) > req.Limit {
		kvs, resp.More = kvs[:req.Limit], true
	}
	if req.KeysOnly && !opt.KeysOnly {
		for _, kv := range kvs {
			kv.Value = nil
		}
	}
	resp.Kvs = kvs
	return resp
}

// inKeyOrder reports whether a request asks for the order in which the store returns the pairs. Otherwise, all pairs
// must be sorted before the limit is applied. A sort target without a sort order means ascending order.
func inKeyOrder(req *pb.RangeRequest) bool {
	return req.SortTarget == pb.RangeRequest_KEY && req.SortOrder != pb.RangeRequest_DESCEND
}

func hasFilters(req *pb.RangeRequest) bool {
	return req.MinModRevision != 0 || req.MaxModRevision != 0 || req.MinCreateRevision != 0 || req.MaxCreateRevision != 0
}

func passes(req *pb.RangeRequest, kv *mvccpb.KeyValue) bool {
	within := func(rev, low, high int64) bool { return (low == 0 || rev >= low) && (high == 0 || rev <= high) }
	return within(kv.ModRevision, req.MinModRevision, req.MaxModRevision) &&
		within(kv.CreateRevision, req.MinCreateRevision, req.MaxCreateRevision)
}

func sortPairs(kvs []*mvccpb.KeyValue, req *pb.RangeRequest) {
	if inKeyOrder(req) {
		return
	}
	by := comparePairs(req.SortTarget)
	if req.SortOrder == pb.RangeRequest_DESCEND {
		slices.SortFunc(kvs, func(a, b *mvccpb.KeyValue) int { return by(b, a) })
		return
	}
	slices.SortFunc(kvs, by)
}

func comparePairs(target pb.RangeRequest_SortTarget) func(a, b *mvccpb.KeyValue) int {
	switch target {
	case pb.RangeRequest_VERSION:
		return func(a, b *mvccpb.KeyValue) int { return cmp.Compare(a.Version, b.Version) }
	case pb.RangeRequest_CREATE:
		return func(a, b *mvccpb.KeyValue) int { return cmp.Compare(a.CreateRevision, b.CreateRevision) }
	case pb.RangeRequest_MOD:
		return func(a, b *mvccpb.KeyValue) int { return cmp.Compare(a.ModRevision, b.ModRevision) }
	case pb.RangeRequest_VALUE:
		return func(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.Value, b.Value) }
	default:
		return func(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.Key, b.Key) }
	}
}

// rangeEnd returns the end of a range for the store, which uses nil for a single key.
func rangeEnd(end []byte) []byte {
	if len(end) == 0 {
		return nil
	}
	return end
}

// get returns the current pair of a key, or nil if the key does not exist.
func get(r ranger, key []byte) (*mvccpb.KeyValue, error) {
	found, err := r.Range(key, nil, mvcc.RangeOptions{})
	if err != nil || len(found.KVs) == 0 {
		return nil, err
	}
	return found.KVs[0], nil
}
