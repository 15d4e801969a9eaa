package mvcc

import (
	"context"
	"hash/maphash"
	"maps"
	"math"
)

// liveRecords marks the newest record of each key that exists at some revision. Records are numbered in the order of
// the file.
type liveRecords struct {
	count int
	bits  []uint64
}

func (l *liveRecords) has(n int) bool { return l.bits[n/64]>>(n%64)&1 != 0 }

// mostRemembered is the number of keys that findLive remembers at a time. They take up to 160 MiB, which is less than
// the index of a member with as many keys.
const mostRemembered = 6 << 20

// everyKey selects all keys. As in etcd, this includes the empty key of the record that a restore adds to raise the
// revision.
func everyKey([]byte) bool { return true }

// findLive finds the newest record of each wanted key that exists at rev. It passes progress to File.each.
//
// Files are also read by members that serve clients, so findLive remembers a hash of each key instead of the key. If
// there are too many keys, it reads the file several times, each time for the keys in another range of hashes. If two
// keys have the same hash, one of them is missing in the result. With ten million keys, the probability of such a
// collision is below 1 in 300,000.
func (f *File) findLive(ctx context.Context, rev int64, wanted func(key []byte) bool, progress func(read int64) error) (*liveRecords, error) {
	live := &liveRecords{}
	seed := maphash.MakeSeed()
	newest := make(map[uint64]int) // maps the hash of each existing key to the number of its newest record
	for low, high := uint64(0), uint64(0); high < math.MaxUint64; low = high + 1 {
		high = math.MaxUint64
		clear(newest)
		err := f.each(ctx, progress, func(n int, r record) error {
			if n/64 == len(live.bits) {
				live.bits = append(live.bits, 0)
			}
			if r.rev.Main > rev {
				return nil
			}
			c, err := r.stored()
			if err != nil || !wanted(c.Key) {
				return err
			}
			switch hash := maphash.Bytes(seed, c.Key); {
			case hash < low || hash > high:
			case r.deletion:
				delete(newest, hash)
			default:
				newest[hash] = n
			}
			for len(newest) > f.remembered {
				high = low + (high-low)/2
				maps.DeleteFunc(newest, func(hash uint64, _ int) bool { return hash > high })
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
		for _, n := range newest {
			live.bits[n/64] |= 1 << (n % 64)
		}
		live.count += len(newest)
	}
	return live, nil
}

// Survey is like Store.Survey. It reads the file at least twice, because it first finds the current values.
func (f *File) Survey(ctx context.Context, wanted func(key []byte) bool, fn func(*Stored), progress func(read int64) error) error {
	selected := func(key []byte) bool { return key != nil && wanted(key) }
	var total int64 // bytes in the history; finding the current values counts as the first half of the work
	live, err := f.findLive(ctx, f.bounds.Current, selected, func(read int64) error {
		total = max(total, read)
		return progress(total / 2)
	})
	if err != nil {
		return err
	}
	return f.each(ctx, func(read int64) error { return progress((total + read) / 2) }, func(n int, r record) error {
		c, err := r.stored()
		if err == nil && selected(c.Key) {
			c.Present = live.has(n)
			fn(&c)
		}
		return err
	})
}

// CountKeys returns the number of keys that exist at the newest revision, as etcdutl counts them.
func (f *File) CountKeys(ctx context.Context) (int, error) {
	live, err := f.findLive(ctx, f.bounds.Current, everyKey, nil)
	if err != nil {
		return 0, err
	}
	return live.count, nil
}

// HashKV returns the hash that a member with this history reports for revision rev after it has completed a compaction
// at revision floor. If floor is -1, the member has never compacted. The file must contain all changes that such a
// compaction keeps. If rev is above the file's revision, the error is ErrFutureRevision.
func (f *File) HashKV(ctx context.Context, rev, floor int64) (uint32, error) {
	return f.hash(ctx, rev, floor, everyKey)
}

// HashWithoutBump is like HashKV, but leaves out the entry that a restore with --bump-revision has added.
func (f *File) HashWithoutBump(ctx context.Context, rev, floor int64) (uint32, error) {
	return f.hash(ctx, rev, floor, func(key []byte) bool { return key != nil })
}

// hash includes the compacted records only of the wanted keys.
func (f *File) hash(ctx context.Context, rev, floor int64, wanted func(key []byte) bool) (uint32, error) {
	if rev > f.bounds.Current {
		return 0, ErrFutureRevision
	}
	live, err := f.findLive(ctx, rev, wanted, nil)
	if err == nil && live.count == 0 {
		// If no key exists at rev, etcd hashes everything that the compaction at floor has kept.
		live, err = f.findLive(ctx, floor, wanted, nil)
	}
	if err != nil {
		return 0, err
	}
	hash := newHasher(rev, floor, hashFilter{}) // the scan below leaves out the compacted changes
	err = f.each(ctx, nil, func(n int, r record) error {
		if r.rev.Main > floor || live.has(n) {
			hash.add(r)
		}
		return nil
	})
	return hash.sum, err
}
