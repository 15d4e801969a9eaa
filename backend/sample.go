package backend

import (
	"context"
	"slices"
	"sync"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// Fill describes the pages that are in use, in shares of their size.
type Fill struct {
	Unused float64 // the space that they leave unused
	Copy   float64 // their size after a defragmentation
}

// Sample estimates how well the pages are filled. It reads about a thousand of them, however large the file is.
//
// If pick is not nil, Sample calls it for some revisions on these pages, with the share of all keys and values for
// which each of them stands. k and v are valid only during the call.
func (b *Backend) Sample(ctx context.Context, pick func(k, v []byte, share float64) error) (fill Fill, err error) {
	live := float64(max(b.Sizes().Live(), 1))
	err = b.sample(ctx, func(s boltfile.Sample, shared *sharedTx) error {
		unused, _ := boltfile.Pack(s.Pairs, s.PageSize)
		fill.Unused = min(s.Unused/live, 1)
		fill.Copy = (live - s.Unused - s.OtherBytes + unused + s.OtherCopy) / live
		if pick == nil {
			return nil
		}
		return pickPairs(s, func(k []byte, share float64) error { return pick(k, shared.get(k), share) })
	})
	return fill, err
}

// pickPairs calls pick for each key in a sample.
func pickPairs(s boltfile.Sample, pick func(k []byte, share float64) error) error {
	total := s.OtherBytes
	for _, p := range s.Pairs {
		total += p.Weight * float64(p.Bytes)
	}
	keyless := 0.0 // the small pairs after the next one with a key
	for _, p := range slices.Backward(s.Pairs) {
		bytes := p.Weight * float64(p.Bytes)
		if p.Key == nil {
			keyless += bytes
			continue
		}
		if p.Small() {
			bytes, keyless = bytes+keyless, 0
		}
		if err := pick(p.Key, bytes/total); err != nil {
			return err
		}
	}
	return nil
}

// sample takes a sample of the committed state, and passes both to use.
func (b *Backend) sample(ctx context.Context, use func(boltfile.Sample, *sharedTx) error) (err error) {
	shared, err := b.pin()
	if err != nil {
		return err
	}
	defer shared.unref()
	return dbfile.Catch(func() error {
		s, err := boltfile.TakeSample(ctx, shared.tx, shared.file, schema.Key.Name())
		if err != nil {
			return err
		}
		return use(s, shared)
	})
}

// usualUnused is the unused space for each byte of heads, if the sample has too few revisions to tell.
const usualUnused = 0.1

// Packing predicts the size of the file after a compaction and a defragmentation. The caller counts the revisions that
// would be left. A sample adds the space that they would leave unused. The zero value has an empty sample. A Packing is
// safe for concurrent use.
type Packing struct {
	sample    boltfile.Sample
	headBytes int
	removedBy []int64 // for each pair of the sample
	steps     []int64 // the different values in removedBy, in ascending order

	mu     sync.Mutex
	unused map[int]float64 // the results of unusedPerHead, by the number of steps that a compaction takes
}

// SamplePacking reads about a thousand pages. removedBy returns the lowest revision at which a compaction removes a
// pair of bucket Key, or 0 if it is a current value. headBytes defines the heads for Packing.Copy.
func (b *Backend) SamplePacking(
	ctx context.Context, headBytes int, removedBy func(k, v []byte) (int64, error),
) (*Packing, error) {
	p := &Packing{headBytes: headBytes, unused: map[int]float64{}}
	err := b.sample(ctx, func(s boltfile.Sample, shared *sharedTx) (err error) {
		p.sample, p.removedBy = s, make([]int64, len(s.Pairs))
		var ofSmall int64
		for i, pair := range s.Pairs {
			if pair.Key == nil {
				p.removedBy[i] = ofSmall
				continue
			}
			if p.removedBy[i], err = removedBy(pair.Key, shared.get(pair.Key)); err != nil {
				return err
			}
			if pair.Small() {
				ofSmall = p.removedBy[i]
			}
			p.steps = append(p.steps, p.removedBy[i])
		}
		return nil
	})
	slices.Sort(p.steps)
	p.steps = slices.Compact(p.steps)
	return p, err
}

// Copy returns the size of a copy after a compaction at rev. bytes is the size of the pairs that are left in bucket
// Key; see PairBytes. heads is the same, but counts at most headBytes of each pair.
func (p *Packing) Copy(rev, bytes, heads int64) int64 {
	return bytes + int64(p.unusedPerHead(rev)*float64(heads)+p.sample.OtherCopy) + int64(p.sample.PageSize)
}

// unusedPerHead packs the pairs of the sample that a compaction at rev leaves.
func (p *Packing) unusedPerHead(rev int64) float64 {
	if len(p.steps) == 0 {
		return usualUnused
	}
	step, found := slices.BinarySearch(p.steps, rev)
	if found {
		step++
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if known, ok := p.unused[step]; ok {
		return known
	}
	var left []boltfile.Pair
	for i, pair := range p.sample.Pairs {
		if by := p.removedBy[i]; by == 0 || by > rev {
			left = append(left, pair)
		}
	}
	unused, packed := boltfile.Pack(left, p.sample.PageSize)
	heads := 0.0
	for _, pair := range left[:packed] {
		heads += pair.Weight * float64(min(pair.Bytes, p.headBytes))
	}
	p.unused[step] = usualUnused
	if packed > 0 {
		p.unused[step] = unused / heads
	}
	return p.unused[step]
}

// copyBytes predicts the size of a copy.
func (b *Backend) copyBytes(ctx context.Context) (int64, error) {
	sizes := b.Sizes()
	fill, err := b.Sample(ctx, nil)
	return int64(fill.Copy*float64(sizes.Live())) + sizes.Pending, err
}
