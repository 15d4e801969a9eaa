package mvcc

import "hash/crc32"

// A restore with --bump-revision adds an entry without a value to bucket `key`, and compacts the history at the revision
// of this entry. The entry is not a change, so the index does not contain it. etcd treats it as a put of the empty key,
// which no request can delete. A compaction therefore keeps the entry of the newest bump, and HashKV includes it.
//
// Releases up to 0.3.0 leave the entry out of their hashes, and delete it in the next compaction. So members with the
// same changes may differ in this entry, and each hash is also computed without it.

// isBump reports whether r is the entry of a bump.
func (r record) isBump() bool { return len(r.v) == 0 }

// historyHasher computes the hash of a history with and without the entry of its newest bump. It does not need to know
// in advance whether there is such an entry.
type historyHasher struct {
	without *hasher
	with    *hasher // nil until the first entry of a bump
	// someKept reports whether a compaction at the hashed revision would keep a change. If not, without includes the
	// compacted changes; see newHasher. with never includes them, because the compaction would keep the entry of the bump.
	someKept bool
}

// add hashes an entry of bucket `key`. Entries must come in ascending order.
func (h *historyHasher) add(r record) {
	if r.isBump() {
		with := *h.without // this discards the entry of an earlier bump
		if !h.someKept {
			with = *newHasher(with.rev, with.floor, hashFilter{only: true})
		}
		with.sum = crc32.Update(with.sum, with.table, r.k)
		h.with = &with
		return
	}
	h.without.add(r)
	if h.with != nil {
		h.with.add(r)
	}
}

// result returns the hashes of the entries that were added. CurrentRevision is not set.
func (h *historyHasher) result() HashKVResult {
	result := HashKVResult{Hash: h.without.sum, HashRevision: h.without.rev, CompactRevision: h.without.floor}
	if h.with != nil {
		result.Hash, result.WithoutBump = h.with.sum, h.without.sum
	}
	return result
}
