package rpc

import (
	"bytes"
	"slices"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// writesTwice reports whether a branch of a transaction puts a key twice, or both puts and deletes it. The result of
// such a branch would depend on the order. Reads and repeated deletes are allowed.
//
// Only one branch of a nested transaction is executed. So both branches are compared with the other operations in ops,
// but not with each other. As in etcd, a delete in a nested transaction clashes with the puts in ops and in later
// nested transactions, but not with the puts in earlier nested transactions. And the range end "\x00" makes a delete
// empty here, although it means "no upper bound" in a request.
//
// The check precedes authentication, so it must be fast for every shape of transaction: n operations take
// O(n log² n) steps at most.
func writesTwice(ops []*pb.RequestOp) bool {
	if !mayWriteTwice(ops) {
		return false
	}
	var w writeSet
	b := w.collect(ops)
	slices.SortFunc(w.keys, bytes.Compare)
	w.counts = make(counters, len(w.keys)+1)
	return w.clashes(b)
}

// mayWriteTwice reports whether ops may contain more than one write. Most transactions do not.
func mayWriteTwice(ops []*pb.RequestOp) bool {
	writes := 0
	for _, op := range ops {
		if op.GetRequestTxn() != nil {
			return true
		}
		if op.GetRequestRange() == nil {
			writes++
		}
	}
	return writes > 1
}

// branch contains the writes of one branch of a transaction.
type branch struct {
	deletes []*pb.DeleteRangeRequest
	nested  []fork
	puts    [][]byte
	writes  int // including those in nested transactions
}

// fork is a nested transaction. It does not matter which of its branches is for success.
type fork struct{ smaller, larger branch }

// writeSet counts how often each key has been written so far. A clash involves a put, so only the keys of puts need a
// counter.
type writeSet struct {
	keys   [][]byte // of all puts, sorted; the first position of a key identifies its counter
	counts counters
	added  []span // the writes so far, in the order of their addition
}

// span is the range of positions in writeSet.keys that a write covers. end is exclusive.
type span struct{ begin, end int }

// collect returns the writes of ops, and notes the keys of its puts.
func (w *writeSet) collect(ops []*pb.RequestOp) (b branch) {
	for _, op := range ops {
		switch r := op.GetRequest().(type) {
		case *pb.RequestOp_RequestDeleteRange:
			b.deletes = append(b.deletes, r.RequestDeleteRange)
		case *pb.RequestOp_RequestPut:
			b.puts = append(b.puts, r.RequestPut.GetKey())
		case *pb.RequestOp_RequestTxn:
			f := fork{w.collect(r.RequestTxn.GetSuccess()), w.collect(r.RequestTxn.GetFailure())}
			if f.smaller.writes > f.larger.writes {
				f.smaller, f.larger = f.larger, f.smaller
			}
			b.nested = append(b.nested, f)
			b.writes += f.smaller.writes + f.larger.writes
		}
	}
	b.writes += len(b.deletes) + len(b.puts)
	w.keys = append(w.keys, b.puts...)
	return b
}

// clashes adds the writes of b, and reports whether one of its puts finds its key already written.
func (w *writeSet) clashes(b branch) bool {
	for _, d := range b.deletes {
		w.add(w.spanOf(d.Key, d.RangeEnd))
	}
	if slices.ContainsFunc(b.nested, w.forkClashes) {
		return true
	}
	for _, key := range b.puts {
		s := w.spanOf(key, nil)
		if w.counts.at(s.begin) > 0 {
			return true
		}
		w.add(s)
	}
	return false
}

// forkClashes is like clashes, but hides one branch while it adds the other. It hides the smaller one, so that no write
// is hidden more than log₂ n times, however deep it is nested.
func (w *writeSet) forkClashes(f fork) bool {
	before := len(w.added)
	if w.clashes(f.smaller) {
		return true
	}
	hidden := w.added[before:]
	w.counts.change(-1, hidden...)
	defer w.counts.change(+1, hidden...)
	return w.clashes(f.larger)
}

func (w *writeSet) add(s span) {
	w.added = append(w.added, s)
	w.counts.change(+1, s)
}

// spanOf returns the positions of the keys in [key, end), or that of key if end is empty.
func (w *writeSet) spanOf(key, end []byte) span {
	begin, found := slices.BinarySearchFunc(w.keys, key, bytes.Compare)
	if len(end) == 0 && found {
		return span{begin, begin + 1}
	}
	after, _ := slices.BinarySearchFunc(w.keys, end, bytes.Compare)
	return span{begin, max(begin, after)}
}

// counters is a row of numbers in which changing a whole span and reading one number both take O(log n) steps. It is a
// Fenwick tree of the differences between neighbors, and its element 0 is unused.
type counters []int

// change adds delta to every number in the spans.
func (c counters) change(delta int, spans ...span) {
	for _, s := range spans {
		c.changeFrom(s.begin, delta)
		c.changeFrom(s.end, -delta)
	}
}

func (c counters) changeFrom(position, delta int) {
	for i := position + 1; i < len(c); i += i & -i {
		c[i] += delta
	}
}

func (c counters) at(position int) (count int) {
	for i := position + 1; i > 0; i -= i & -i {
		count += c[i]
	}
	return count
}
