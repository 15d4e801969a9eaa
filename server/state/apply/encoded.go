package apply

import (
	"context"

	"github.com/upkeep-kv/upkeep/mvcc"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// Encodable reports whether EncodedRange can serve req. This is the case if req asks for a range of keys in key order,
// without filters.
func Encodable(req *pb.RangeRequest) bool {
	opt := storeOptions(req, 0)
	return len(req.RangeEnd) > 0 && !opt.CountOnly && !opt.Selects()
}

// EncodedRange executes a range request without decoding the pairs. It is faster than Get, and needs half the memory.
// It passes each encoded pair to the function add. The pair is valid only during that call. The response contains all
// fields except the pairs. If the pairs need more than maxBytes, EncodedRange returns a *mvcc.TooLargeError.
func EncodedRange(
	ctx context.Context, store *mvcc.Store, req *pb.RangeRequest, maxBytes int64, add func(pair []byte),
) (*pb.RangeResponse, error) {
	found, err := store.Encoded(ctx, req.Key, rangeEnd(req.RangeEnd), storeOptions(req, maxBytes), add)
	if err != nil {
		return nil, err
	}
	return responseOf(found), nil
}
