package mvcc

import (
	"bytes"
	"cmp"
	"container/heap"
	"context"
	"math"
	"runtime"
	"slices"
	"sort"
	"strings"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc/index"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// A sorted or filtered range is read in two passes. The first one walks the index, and keeps the best candidates up to
// the limit. The second one reads these from the database. So the ten newest of a million keys take ten reads, and
// the memory for ten pairs.
//
// The first pass reads the database only for a field that it needs and that the index lacks: the value, or the creation
// revision and the version of a pair that has been replaced since.

// Field is a field of a pair. The numbers are those of the sort targets in the API.
type Field int

// The fields by which a range can be sorted.
const (
	ByKey Field = iota
	ByVersion
	ByCreateRevision
	ByModRevision
	ByValue
)

// Order is the order of the pairs in a range. Pairs that tie come in ascending order of their keys, even if Descend is
// set. The zero value is the order of the index.
type Order struct {
	By      Field
	Descend bool
}

// Compare compares two pairs, for slices.SortFunc.
func (o Order) Compare(a, b *mvccpb.KeyValue) int {
	of := func(kv *mvccpb.KeyValue) *candidate {
		c := &candidate{Found: index.Found{Key: string(kv.Key), Rev: revision.Revision{Main: kv.ModRevision}}}
		c.complete(kv)
		return c
	}
	return o.compare(of(a), of(b))
}

func (o Order) compare(a, b *candidate) int {
	var order int
	switch o.By {
	case ByKey:
		order = strings.Compare(a.Key, b.Key)
	case ByVersion:
		order = cmp.Compare(a.Version, b.Version)
	case ByCreateRevision:
		order = cmp.Compare(a.Created, b.Created)
	case ByModRevision:
		order = cmp.Compare(a.Rev.Main, b.Rev.Main)
	case ByValue:
		order = bytes.Compare(a.value, b.value)
	}
	switch {
	case order == 0:
		return strings.Compare(a.Key, b.Key)
	case o.Descend:
		return -order
	}
	return order
}

// Filter selects pairs by their revisions. The zero value selects all.
type Filter struct{ Created, Modified Bounds }

// Bounds are inclusive bounds for a revision. 0 means no bound.
type Bounds struct{ Min, Max int64 }

func (b Bounds) contain(rev int64) bool {
	return (b.Min == 0 || rev >= b.Min) && (b.Max == 0 || rev <= b.Max)
}

func (f *Filter) passes(created, modified int64) bool {
	return f.Created.contain(created) && f.Modified.contain(modified)
}

// Selects reports whether the options have an order or a filter, so that the read examines every key in its range.
func (o *RangeOptions) Selects() bool { return o.Order != Order{} || o.Filter != Filter{} }

type brieflyKey struct{}

// Briefly returns a context for reads that must not take long. The pairs that an Order or a Filter discards then count
// toward MaxBytes too, so that it also limits the time.
func Briefly(ctx context.Context) context.Context { return context.WithValue(ctx, brieflyKey{}, true) }

// briefly is the context of the reads in a WriteTxn, for which other writes wait.
var briefly = Briefly(context.Background())

// candidate is a pair that may be part of the result.
type candidate struct {
	index.Found
	value []byte // kept only for ByValue
}

// complete sets the fields that the index may lack.
func (c *candidate) complete(kv *mvccpb.KeyValue) {
	c.Created, c.Version, c.Lease, c.value = kv.CreateRevision, kv.Version, kv.Lease, kv.Value
}

// memory returns the memory that a selection takes to keep c. A candidate is smaller than a decoded pair.
func (c *candidate) memory() int64 { return pairBytes + int64(len(c.Key)+len(c.value)) }

// loadedBytes returns the memory that a pair takes after Store.load.
func loadedBytes(f *index.Found, keysOnly bool) int64 {
	if keysOnly {
		return pairBytes + int64(len(f.Key))
	}
	return pairBytes + encodedBytes(f)
}

// encodedBytes returns the size of an encoded pair, without what the database adds.
func encodedBytes(f *index.Found) int64 { return int64(f.Bytes - backend.PairBytes(revision.Len, 0)) }

// selectAt reads a sorted or filtered range; see readAt.
func (s *Store) selectAt(ctx context.Context, key, end []byte, rev int64, opt RangeOptions) (*RangeResult, error) {
	buf := s.buffer()
	defer s.release(buf)
	limit := cmp.Or(opt.Limit, math.MaxInt64)
	sel := selection{store: s, opt: opt, limit: limit, room: limit, best: ranking{order: opt.Order}}
	if opt.SizeOnly {
		sel.sizes = new(sizeClasses)
	}
	if err := sel.search(ctx, index.NewSpan(key, end), rev, buf); err != nil {
		return nil, err
	}
	need := sel.need()
	if opt.exceeds(need) {
		return nil, &TooLargeError{Estimate: need}
	}
	best := sel.best.sorted()
	res := &RangeResult{KVs: make([]*mvccpb.KeyValue, 0, len(best)), Count: sel.keys, More: sel.passed > limit}
	for chunk := range slices.Chunk(best, chunkKeys) {
		err := ctx.Err()
		if err != nil {
			return nil, err
		}
		buf.found = buf.found[:0]
		for i := range chunk {
			buf.found = append(buf.found, chunk[i].Found)
			chunk[i] = candidate{} // frees its key and value
		}
		if res.KVs, err = s.load(res, buf, RangeOptions{KeysOnly: opt.KeysOnly}); err != nil {
			return nil, err
		}
	}
	res.Bytes = need
	return res, nil
}

// selection is the state of the first pass. If the candidates exceed opt.MaxBytes, it goes on only for an estimate.
// One from the start of the range would be too high if most of the rest fails the filter.
type selection struct {
	store *Store
	opt   RangeOptions
	limit int64
	room  int64   // limit, or the size of the sample after an overflow
	best  ranking // at most room candidates; a heap once there are that many

	keys                int64 // all keys in the range
	bytes, peakBytes    int64 // memory of best: now, and at most
	passed, passedBytes int64 // all pairs that have passed the filter, and the memory that a read of them would take

	sizes *sizeClasses // of the pairs that have passed the filter; nil without opt.SizeOnly
}

// search examines all keys in a span.
func (sel *selection) search(ctx context.Context, span index.Span, rev int64, buf *buffer) error {
	opt, brief, examinedBytes := &sel.opt, ctx.Value(brieflyKey{}) != nil, int64(0)
	if opt.Filter == (Filter{}) && !brief { // the number of candidates is known, so their list need not grow
		if n := sel.store.index.CountUpTo(span, rev, sel.limit); !opt.exceeds(n * pairBytes) {
			sel.best.list = make([]candidate, 0, n)
		}
	}
	for {
		if err := ctx.Err(); err != nil {
			return err
		}
		buf.found, buf.keys = sel.store.index.Peek(buf.found[:0], buf.keys[:0], &span, rev)
		sel.keys += int64(len(buf.found))
		if brief {
			for i := range buf.found {
				examinedBytes += loadedBytes(&buf.found[i], !sel.needsStored(&buf.found[i]))
			}
			if opt.exceeds(examinedBytes) {
				return &TooLargeError{Estimate: 2 * opt.MaxBytes, Unfinished: true}
			}
		}
		if err := sel.examine(buf); err != nil || span.Done() {
			return err
		}
		// The searches that follow transactions wait for no processor, so many may run at once. If each used its whole
		// time slice, they would delay Raft.
		runtime.Gosched()
	}
}

// overflowed reports whether the candidates have exceeded opt.MaxBytes.
func (sel *selection) overflowed() bool { return sel.opt.exceeds(sel.peakBytes) }

// samples reports whether the selection keeps the best candidates that fit after an overflow. Their size may be far
// from the average of the range. Without a limit no sample is needed, and one by value would take reading all values.
func (sel *selection) samples() bool { return sel.opt.Limit > 0 && sel.opt.Order.By != ByValue }

// needsStored reports whether the index lacks a field that the order or the filter needs.
func (sel *selection) needsStored(f *index.Found) bool {
	by, replaced := sel.opt.Order.By, f.Version == 0
	if replaced && (by == ByVersion || by == ByCreateRevision || sel.opt.Filter.Created != Bounds{}) {
		return true
	}
	return by == ByValue && !sel.overflowed()
}

// examine offers the pairs in buf.
func (sel *selection) examine(buf *buffer) error {
	if sel.opt.Order.Descend && sel.opt.Limit > 0 {
		slices.Reverse(buf.found) // often the best come last, and each of them would replace another
	}
	buf.order = buf.order[:0]
	for i := range buf.found {
		switch f := &buf.found[i]; {
		case !sel.opt.Filter.Modified.contain(f.Rev.Main): // offer would drop it, so it need not be read
		case sel.needsStored(f):
			buf.order = append(buf.order, int32(i))
		default:
			sel.offer(&candidate{Found: *f})
		}
	}
	if len(buf.order) == 0 {
		return nil
	}
	view := sel.store.view()
	defer view.Close()
	if err := buf.fetch(&view); err != nil {
		return err
	}
	for _, i := range buf.order {
		var kv mvccpb.KeyValue
		c := candidate{Found: buf.found[i]}
		if err := decode(&kv, &c.Found, buf.raw[i], false); err != nil {
			return view.damaged(err)
		}
		c.complete(&kv)
		if sel.opt.Order.By != ByValue {
			c.value = nil
		}
		sel.offer(&c)
	}
	return nil
}

// offer keeps a copy of c if it passes the filter and is among the best so far.
func (sel *selection) offer(c *candidate) {
	if !sel.opt.Filter.passes(c.Created, c.Rev.Main) {
		return
	}
	sel.passed++
	size := loadedBytes(&c.Found, sel.opt.KeysOnly && sel.opt.Order.By != ByValue)
	sel.passedBytes += size
	if sel.sizes != nil {
		sel.sizes.add(size)
	}
	best := &sel.best
	full := int64(best.Len()) == sel.room
	if (sel.overflowed() && !sel.samples()) || (full && best.order.compare(c, &best.list[0]) > 0) {
		return
	}
	c.Key, c.value = strings.Clone(c.Key), bytes.Clone(c.value)
	sel.bytes += c.memory()
	if full {
		sel.bytes -= best.list[0].memory()
		best.list[0] = *c
		heap.Fix(best, 0)
	} else {
		best.list = append(best.list, *c)
		if int64(best.Len()) == sel.room {
			heap.Init(best)
		}
	}
	sel.peakBytes = max(sel.peakBytes, sel.bytes)
	if sel.opt.exceeds(sel.bytes) && sel.samples() {
		sel.shrink()
	}
}

// shrink drops the worst candidates until the others fit in opt.MaxBytes. It keeps at least one.
func (sel *selection) shrink() {
	best := &sel.best
	if int64(best.Len()) < sel.room {
		heap.Init(best)
	}
	for last := best.Len() - 1; last > 0 && sel.opt.exceeds(sel.bytes); last-- {
		sel.bytes -= best.list[0].memory()
		best.Swap(0, last)
		best.list = slices.Delete(best.list, last, last+1)
		heap.Fix(best, 0)
	}
	sel.room = int64(best.Len())
}

// need returns the memory for the larger of the two passes. After an overflow, this is an estimate above opt.MaxBytes.
func (sel *selection) need() int64 {
	loaded := int64(0)
	for i := range sel.best.list {
		loaded += loadedBytes(&sel.best.list[i].Found, sel.opt.KeysOnly)
	}
	if !sel.overflowed() {
		return max(loaded, sel.peakBytes)
	}
	if sel.passed <= sel.limit {
		return max(sel.passedBytes, sel.peakBytes)
	}
	if sel.sizes != nil {
		return max(sel.sizes.mostOf(sel.limit), sel.peakBytes)
	}
	average := float64(sel.passedBytes) / float64(sel.passed)
	if sel.samples() {
		average = float64(loaded) / float64(sel.best.Len())
	}
	estimate := max(int64(average*float64(sel.limit)), 2*sel.peakBytes) // for few attempts, even if the average is low
	return max(min(estimate, sel.passedBytes), sel.peakBytes)
}

// ranking is a heap of candidates with the worst one on top. Push and Pop would allocate, and are not used.
type ranking struct {
	heap.Interface
	order Order
	list  []candidate
}

func (r *ranking) Len() int           { return len(r.list) }
func (r *ranking) Less(i, j int) bool { return r.order.compare(&r.list[i], &r.list[j]) > 0 }
func (r *ranking) Swap(i, j int)      { r.list[i], r.list[j] = r.list[j], r.list[i] }

// sorted returns the candidates, the best one first.
func (r *ranking) sorted() []candidate {
	sort.Sort(sort.Reverse(r))
	return r.list
}
