package rpc

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

func putOf(key []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key}}}
}

func deleteOf(key, end []byte) *pb.RequestOp {
	r := &pb.DeleteRangeRequest{Key: key, RangeEnd: end}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}}
}

func txnOf(success, failure []*pb.RequestOp) *pb.RequestOp {
	r := &pb.TxnRequest{Success: success, Failure: failure}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: r}}
}

// leaves returns the puts and deletes in an operation.
func leaves(op *pb.RequestOp) (all []*pb.RequestOp) {
	txn := op.GetRequestTxn()
	if txn == nil {
		return []*pb.RequestOp{op}
	}
	for _, inner := range slices.Concat(txn.Success, txn.Failure) {
		all = append(all, leaves(inner)...)
	}
	return all
}

// hits reports whether a put and another write have a key in common.
func hits(put, other *pb.RequestOp, withDeletes bool) bool {
	key, d := string(put.GetRequestPut().GetKey()), other.GetRequestDeleteRange()
	switch {
	case key == "":
		return false
	case d == nil:
		return key == string(other.GetRequestPut().Key)
	case len(d.RangeEnd) == 0:
		return withDeletes && key == string(d.Key)
	}
	return withDeletes && string(d.Key) <= key && key < string(d.RangeEnd)
}

// anyPairClashes is writesTwice, by comparing all pairs of writes.
func anyPairClashes(ops []*pb.RequestOp) bool {
	for i, op := range ops {
		txn := op.GetRequestTxn()
		if txn != nil && (anyPairClashes(txn.Success) || anyPairClashes(txn.Failure)) {
			return true
		}
		for j, other := range ops {
			isLaterTxn := txn != nil && other.GetRequestTxn() != nil && j > i
			for _, put := range leaves(op) {
				hitsPut := func(write *pb.RequestOp) bool { return hits(put, write, !isLaterTxn) }
				if i != j && slices.ContainsFunc(leaves(other), hitsPut) {
					return true
				}
			}
		}
	}
	return false
}

func randomWrites(random *rand.Rand, depth int) (ops []*pb.RequestOp) {
	key := func() []byte { return []byte{byte(random.IntN(12)), byte(random.IntN(2))}[:1+random.IntN(2)] }
	for range random.IntN(4) {
		switch n := random.IntN(10); {
		case n < 4 && depth > 0:
			ops = append(ops, txnOf(randomWrites(random, depth-1), randomWrites(random, depth-1)))
		case n < 8:
			ops = append(ops, putOf(key()))
		case n < 9:
			ops = append(ops, deleteOf(key(), nil))
		default:
			ops = append(ops, deleteOf(key(), key()))
		}
	}
	return ops
}

func TestWritesTwiceAgreesWithAllPairs(t *testing.T) {
	random, results := rand.New(rand.NewPCG(1, 1)), map[bool]int{}
	for range 10_000 {
		ops := randomWrites(random, 3)
		want := anyPairClashes(ops)
		if got := writesTwice(ops); got != want {
			t.Fatalf("got %v, want %v for %v", got, want, ops)
		}
		results[want]++
	}
	if min(results[false], results[true]) < 1000 {
		t.Errorf("one result is too rare: %v", results)
	}
}

// BenchmarkWritesTwice has the shapes that are slow with a list of deletes, or with a set of keys for each level.
func BenchmarkWritesTwice(b *testing.B) {
	var wide []*pb.RequestOp
	for i := range 30_000 {
		wide = append(wide, putOf(fmt.Append(nil, "p", i)), deleteOf(fmt.Append(nil, "d", i), []byte("e")))
	}
	deep := wide
	for i := range 2000 {
		deep = []*pb.RequestOp{txnOf(deep, []*pb.RequestOp{putOf(fmt.Append(nil, "q", i))})}
	}
	for name, ops := range map[string][]*pb.RequestOp{"wide": wide, "deep": deep} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if writesTwice(ops) {
					b.Fatal("found a duplicate")
				}
			}
		})
	}
}
