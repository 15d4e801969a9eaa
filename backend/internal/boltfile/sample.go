package boltfile

import (
	"context"
	"io"
	"math"
	"math/rand/v2"
	"slices"

	bolt "go.etcd.io/bbolt"
)

// A sample reads about sampleLeaves leaves of each tree, and picks about samplePicks keys from them.
const sampleLeaves, samplePicks = 1024, 1024

// Sample is a census of some of the pages. It estimates the unused space, and not the used one: less than a page of
// each leaf is unused, so a few very large values cannot distort the result.
type Sample struct {
	// Unused is the number of unused bytes in the pages of all trees. UnusedInCopy is the same for a copy by a Loader.
	Unused, UnusedInCopy float64
	// Picks are keys of one bucket, chosen in proportion to the sizes of their pairs.
	Picks []Pick
	// Pairs is the size of the pairs in all buckets, and of the meta pages. It is only good as the total for the Bytes
	// of the Picks.
	Pairs float64
}

// Pick is a key that stands for a number of bytes.
type Pick struct {
	Key   []byte
	Bytes float64
}

type sampler struct {
	Sample
	ctx   context.Context
	pages *pages
	rng   *rand.Rand
	// A pair of at least stride bytes is always picked, and a smaller one by chance. stride is 0 in other buckets.
	stride   float64
	leafSize int // of the leaf that a Loader would be filling
}

// TakeSample samples the pages of tx, of which about usedBytes belong to trees, and picks keys from the given bucket.
// Its cost does not depend on the size of the file.
func TakeSample(ctx context.Context, tx *bolt.Tx, file io.ReaderAt, bucket string, usedBytes int64) (Sample, error) {
	s := sampler{ctx: ctx, pages: newPages(tx, file), rng: rand.New(rand.NewPCG(1, 1))}
	trees, err := s.pages.trees()
	if err != nil {
		return Sample{}, err
	}
	s.Pairs = float64(MetaPages * s.pages.size)
	for _, t := range trees {
		if s.stride, s.leafSize = 0, pageHeaderBytes; t.name == bucket {
			s.stride = float64(usedBytes) / samplePicks
		}
		if t.root == 0 { // the bucket is a value in the first tree
			if t.name == bucket {
				s.pickAll(tx.Bucket([]byte(bucket)))
			}
			continue
		}
		if err := s.visit(t.root, 1, sampleLeaves, 0); err != nil {
			return Sample{}, err
		}
		s.closeLeaf(1)
	}
	return s.Sample, nil
}

// pickAll picks every key of a bucket that has no pages of its own.
func (s *sampler) pickAll(b *bolt.Bucket) {
	c := b.Cursor()
	for k, v := c.First(); k != nil; k, v = c.Next() {
		s.Picks = append(s.Picks, Pick{slices.Clone(k), float64(elementBytes + len(k) + len(v))})
	}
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
	unused := weight * float64(size-min(size, pg.used()))
	if s.Unused += unused; pg.flags == flagLeaf {
		return s.visitLeaf(&pg, weight)
	}
	s.UnusedInCopy += unused
	pg.data = slices.Clone(pg.data) // because reading the children overwrites it
	parts := min(pg.count, uint64(math.Ceil(leaves)))
	for part := range parts { // one random child stands for each part
		from, to := part*pg.count/parts, (part+1)*pg.count/parts
		child := pg.element(from + s.rng.Uint64N(to-from)).child
		if err := s.visit(child, weight*float64(to-from), leaves/float64(parts), depth+1); err != nil {
			return err
		}
	}
	return context.Cause(s.ctx)
}

func (s *sampler) visitLeaf(pg *page, weight float64) error {
	for i := range pg.count {
		e := pg.element(i)
		if e.end > (pg.overflow+1)*s.pages.size {
			return Corruptf("page %d: key %d lies outside of the page", pg.id, i)
		}
		size := int(elementBytes + e.end - e.key)
		if leafIsFull(s.leafSize, size, int(s.pages.size)) {
			s.closeLeaf(weight)
		}
		s.leafSize += size
		bytes := weight * float64(size)
		if s.stride > 0 {
			if s.rng.Float64()*s.stride > bytes {
				continue
			}
			key, err := s.keyOf(pg, e)
			if err != nil {
				return err
			}
			bytes = max(bytes, s.stride)
			s.Picks = append(s.Picks, Pick{key, bytes})
		}
		s.Pairs += bytes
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

func (s *sampler) closeLeaf(weight float64) {
	size := int(s.pages.size)
	s.UnusedInCopy += weight * float64(pagesOf(s.leafSize, size)*size-s.leafSize)
	s.leafSize = pageHeaderBytes
}
