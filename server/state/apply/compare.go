package apply

import (
	"bytes"
	"cmp"

	"github.com/upkeep-kv/upkeep/mvcc"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// holds reports whether all comparisons are true for the state that r reads, and how many of them it has evaluated.
func holds(r ranger, compares []*pb.Compare) (all bool, compared int, err error) {
	for i, c := range compares {
		ok, err := compareHolds(r, c)
		if err != nil || !ok {
			return false, i + 1, err
		}
	}
	return true, len(compares), nil
}

// comparedKeys is the number of pairs that a comparison of a range reads at a time.
const comparedKeys = 1000

// compareHolds reports whether c is true for every key in its range. An empty range is treated as one absent key.
func compareHolds(r ranger, c *pb.Compare) (bool, error) {
	key, end := c.Key, rangeEnd(c.RangeEnd)
	opt := mvcc.RangeOptions{
		Limit: comparedKeys, NoCount: true, KeysOnly: c.Target != pb.Compare_VALUE,
	}
	for first := true; ; first = false {
		found, err := r.Range(key, end, opt)
		if err != nil {
			return false, err
		}
		if first && len(found.KVs) == 0 {
			if c.Target == pb.Compare_VALUE {
				return false, nil // an absent key has no value, so even "not equal" is false
			}
			return Compares(c, &mvccpb.KeyValue{}), nil
		}
		for _, kv := range found.KVs {
			if !Compares(c, kv) {
				return false, nil
			}
		}
		if end == nil || len(found.KVs) < comparedKeys {
			return true, nil
		}
		key = KeyAfter(found.KVs[len(found.KVs)-1].Key)
	}
}

// KeyAfter returns the next key after key in byte order. The result does not share memory with key.
func KeyAfter(key []byte) []byte {
	return append(append(make([]byte, 0, len(key)+1), key...), 0)
}

// Compares reports whether c is true for a pair. An absent key is represented by an empty pair.
func Compares(c *pb.Compare, kv *mvccpb.KeyValue) bool {
	var order int
	switch c.Target {
	case pb.Compare_VALUE:
		order = bytes.Compare(kv.Value, c.GetValue())
	case pb.Compare_CREATE:
		order = cmp.Compare(kv.CreateRevision, c.GetCreateRevision())
	case pb.Compare_MOD:
		order = cmp.Compare(kv.ModRevision, c.GetModRevision())
	case pb.Compare_VERSION:
		order = cmp.Compare(kv.Version, c.GetVersion())
	case pb.Compare_LEASE:
		order = cmp.Compare(kv.Lease, c.GetLease())
	}
	switch c.Result {
	case pb.Compare_EQUAL:
		return order == 0
	case pb.Compare_NOT_EQUAL:
		return order != 0
	case pb.Compare_GREATER:
		return order > 0
	case pb.Compare_LESS:
		return order < 0
	}
	return true
}
