package boltfile

import (
	"context"
	"io"
	"math"
	"math/rand/v2"
	"slices"

	bolt "go.etcd.io/bbolt"
)

const (
	// A sample reads about sampleLeaves leaves of each tree. It reads runLeaves neighbors at a time, because the unused
	// space depends on the order of the pairs.
	sampleLeaves, runLeaves = 1024, 8
	// A sample has the key of every pair of at least keyStride bytes, and one key for each keyStride of smaller pairs.
	keyStride = 512
	// branchBytes is the space in branches that each leaf needs.
	branchBytes = 40
	// sparePages is the number of pages that are free in a new copy, after the transactions that complete it.
	sparePages = 4
)

// Sample describes some of the pages of a file. It is good for estimating the unused space, and not the used one: less
// than a page of each leaf is unused, so a few very large values cannot distort the result.
type Sample struct {
	PageSize int
	// Unused is the number of unused bytes in the pages of all trees.
	Unused float64
	// Pairs are the pairs in the sampled leaves of one bucket, in their order.
	Pairs []Pair
	// OtherBytes is the size of the pairs in all other buckets. OtherCopy is the size of a copy without the one bucket.
	OtherBytes, OtherCopy float64
}

// Pair is a key with its value.
type Pair struct {
	// Key is nil for most small pairs. The previous small pair that has a key stands for them.
	Key    []byte
	Bytes  int     // see PairBytes
	Weight float64 // the number of pairs in the file for which it stands
}

// Small reports whether the pair stands for others, or another one for it.
func (p Pair) Small() bool { return p.Bytes < keyStride }

// Pack returns the space that a Loader would need for pairs besides their own bytes, times their weights. It leaves out
// the last leaf, which further pairs would fill. packed is the number of pairs in the other leaves.
func Pack(pairs []Pair, pageSize int) (unused float64, packed int) {
	sizes := make([]int, len(pairs))
	for i, p := range pairs {
		sizes[i] = p.Bytes
	}
	for n, pages := range leaves(sizes, pageSize) {
		if packed+n == len(pairs) {
			break
		}
		left, weights := pages*pageSize+branchBytes, 0.0
		for _, p := range pairs[packed : packed+n] {
			left -= p.Bytes
			weights += p.Weight
		}
		unused += float64(left) * weights / float64(n)
		packed += n
	}
	return unused, packed
}

// sampler samples one tree.
type sampler struct {
	ctx     context.Context
	pages   *pages
	rng     *rand.Rand
	pairs   []Pair
	unused  float64
	keyless int // the bytes of small pairs that may still follow without a key
}

// TakeSample samples the pages of tx, and lists pairs of the given bucket. Its cost does not depend on the size of the
// file.
func TakeSample(ctx context.Context, tx *bolt.Tx, file io.ReaderAt, bucket string) (Sample, error) {
	p := newPages(tx, file)
	trees, err := p.trees()
	if err != nil {
		return Sample{}, err
	}
	all := Sample{PageSize: int(p.size), OtherCopy: float64((MetaPages + sparePages) * p.size)}
	for _, t := range trees {
		if t.root == 0 { // the bucket is a value in the first tree
			continue
		}
		s := sampler{ctx: ctx, pages: p, rng: rand.New(rand.NewPCG(1, 1))}
		if err := s.visit(t.root, 1, sampleLeaves, 0); err != nil {
			return Sample{}, err
		}
		all.Unused += s.unused
		if t.name == bucket {
			all.Pairs = s.pairs
			continue
		}
		bytes := 0.0
		for _, pair := range s.pairs {
			bytes += pair.Weight * float64(pair.Bytes)
		}
		unused, _ := Pack(s.pairs, all.PageSize)
		all.OtherBytes += bytes
		all.OtherCopy += (bytes+unused)/KeyFill + float64(p.size) // bbolt writes these buckets, and not a Loader
	}
	return all, nil
}

// visit reads about the given number of leaves in a subtree, which stands for weight subtrees.
func (s *sampler) visit(id uint64, weight, leaves float64, depth int) error {
	if depth > maxDepth {
		return tooDeep(id)
	}
	pg, err := s.pages.read(id)
	if err != nil {
		return err
	}
	size := (pg.overflow + 1) * s.pages.size
	s.unused += weight * float64(size-min(size, pg.used()))
	if pg.flags == flagLeaf {
		return s.visitLeaf(&pg, weight)
	}
	pg.data = slices.Clone(pg.data) // because reading the children overwrites it
	run := uint64(1)
	if first, err := s.pages.head(pg.element(0).child); err != nil {
		return err
	} else if first.flags == flagLeaf {
		run = runLeaves
	}
	parts := min(pg.count, uint64(math.Ceil(leaves/runLeaves)))
	for part := range parts { // a random child, or a run of them, stands for each part
		from, to := part*pg.count/parts, (part+1)*pg.count/parts
		n := min(run, to-from)
		start := from + s.rng.Uint64N(to-from-n+1)
		for i := start; i < start+n; i++ {
			err := s.visit(pg.element(i).child, weight*float64(to-from)/float64(n), leaves/float64(parts), depth+1)
			if err != nil {
				return err
			}
		}
	}
	return context.Cause(s.ctx)
}

func (s *sampler) visitLeaf(pg *page, weight float64) (err error) {
	for i := range pg.count {
		e := pg.element(i)
		if e.end > (pg.overflow+1)*s.pages.size {
			return Corruptf("page %d: key %d lies outside of the page", pg.id, i)
		}
		pair := Pair{Bytes: int(elementBytes + e.end - e.key), Weight: weight}
		if !pair.Small() || s.keyless <= 0 {
			if pair.Key, err = s.keyOf(pg, e); err != nil {
				return err
			}
		}
		if pair.Small() {
			if pair.Key != nil {
				s.keyless = keyStride
			}
			s.keyless -= pair.Bytes
		}
		s.pairs = append(s.pairs, pair)
	}
	return nil
}

// keyOf returns a copy of a key, which may be on an overflow page that was not read.
func (s *sampler) keyOf(pg *page, e element) ([]byte, error) {
	if e.value <= uint64(len(pg.data)) {
		return slices.Clone(pg.data[e.key:e.value]), nil
	}
	key := make([]byte, e.value-e.key)
	_, err := s.pages.file.ReadAt(key, int64(pg.id*s.pages.size+e.key))
	return key, err
}
