package mvcc

import "github.com/upkeep-kv/upkeep/proto/mvccpb"

// RangeOptions are the options of a read. The zero value reads everything at the current revision.
type RangeOptions struct {
	// Limit is the largest number of KVs to return, starting with the first in Order. 0 means no limit.
	Limit int64
	// Order sorts the KVs, and Filter drops some of them. Both come before Limit, and neither changes the count.
	Order  Order
	Filter Filter
	// Rev is the revision at which to read. 0 or less means the current one.
	Rev int64
	// CountOnly returns only the number of keys, in RangeResult.Count.
	CountOnly bool
	// NoCount leaves RangeResult.Count at 0 for a range. By default, the store counts all keys in the range, even if
	// Limit is lower.
	NoCount bool
	// KeysOnly leaves out the values, which usually avoids reading the database. The leases stay, as in etcd up to 3.6,
	// because clients use them to find out whether a lock is held.
	KeysOnly bool
	// SizeOnly returns the size of a single key in RangeResult.Bytes, without its KV. For a range, it makes the
	// estimate in a *TooLargeError an upper bound. That is slower, but needed if the actual read can have no limit.
	SizeOnly bool
	// MaxBytes makes the read fail with a *TooLargeError once the pairs take more memory than this. 0 means no limit.
	// With an Order or a Filter, the candidates for the result may take as much again until the read returns.
	MaxBytes int64
}

// RangeResult is the result of a read. The caller owns it, including all its bytes.
type RangeResult struct {
	KVs   []*mvccpb.KeyValue
	Count int64 // keys in the range, regardless of the limit
	More  bool  // the limit has left out pairs; not set with NoCount or CountOnly
	Rev   int64 // revision of the store at the time of the read
	Bytes int64 // memory that the pairs take
}
