package apply

import (
	"context"
	"errors"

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

// Get returns the response to a client's range request. Only the revision is set in its header. The error is a
// *mvcc.TooLargeError if the pairs need more than maxBytes of memory. 0 means no limit.
func Get(ctx context.Context, store *mvcc.Store, req *pb.RangeRequest, maxBytes int64) (*pb.RangeResponse, error) {
	found, err := store.Range(ctx, req.Key, rangeEnd(req.RangeEnd), storeOptions(req, maxBytes))
	if err != nil {
		return nil, err
	}
	return responseOf(found), nil
}

// Range is like Get, for a range inside a transaction, and without a limit.
func Range(ctx context.Context, r Reader, req *pb.RangeRequest) (*pb.RangeResponse, error) {
	return rangeWithin(ctx, r, req, 0)
}

func rangeWithin(ctx context.Context, r Reader, req *pb.RangeRequest, maxBytes int64) (*pb.RangeResponse, error) {
	found, err := r.Range(ctx, req.Key, rangeEnd(req.RangeEnd), storeOptions(req, maxBytes))
	if err != nil {
		return nil, err
	}
	return responseOf(found), nil
}

// sampleBytes is how much of a range is read to find out its size.
const sampleBytes = 64 << 10

// RangeBytes returns an upper bound of the memory for the response to a range request. It is exact for small ones. If
// this takes too long for mvcc.Briefly, the error is a *mvcc.TooLargeError.
func RangeBytes(ctx context.Context, r Reader, req *pb.RangeRequest) (int64, error) {
	return measure(ctx, r, req, true)
}

// guessBytes is RangeBytes for a read that has a limit, and can be repeated with a higher one. It extrapolates from the
// sample, because the bound takes longer, and may be so high that a small response would be refused.
func guessBytes(ctx context.Context, r Reader, req *pb.RangeRequest) (int64, error) {
	return measure(ctx, r, req, len(req.RangeEnd) == 0)
}

// measure returns the size of a range, or the store's estimate; see mvcc.RangeOptions.SizeOnly.
func measure(ctx context.Context, r Reader, req *pb.RangeRequest, sizeOnly bool) (int64, error) {
	opt := storeOptions(req, sampleBytes)
	opt.SizeOnly = sizeOnly
	found, err := r.Range(ctx, req.Key, rangeEnd(req.RangeEnd), opt)
	if tooLarge := new(mvcc.TooLargeError); errors.As(err, &tooLarge) && !tooLarge.Unfinished {
		return tooLarge.Estimate, nil
	}
	if err != nil {
		return 0, err
	}
	return found.Bytes, nil
}

// storeOptions translates a request for the store.
func storeOptions(req *pb.RangeRequest, maxBytes int64) mvcc.RangeOptions {
	return mvcc.RangeOptions{
		Rev: req.Revision, Limit: max(req.Limit, 0), CountOnly: req.CountOnly, KeysOnly: req.KeysOnly,
		// A sort target without a sort order means ascending order.
		Order: mvcc.Order{By: mvcc.Field(req.SortTarget), Descend: req.SortOrder == pb.RangeRequest_DESCEND},
		Filter: mvcc.Filter{
			Created:  mvcc.Bounds{Min: req.MinCreateRevision, Max: req.MaxCreateRevision},
			Modified: mvcc.Bounds{Min: req.MinModRevision, Max: req.MaxModRevision},
		},
		MaxBytes: maxBytes,
	}
}

// responseOf translates the result of the store for the client.
func responseOf(found *mvcc.RangeResult) *pb.RangeResponse {
	resp, header := withHeader[pb.RangeResponse](found.Rev)
	resp.Header, resp.Kvs, resp.Count, resp.More = header, found.KVs, found.Count, found.More
	return resp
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
