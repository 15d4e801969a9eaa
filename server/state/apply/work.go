package apply

import (
	"github.com/upkeep-kv/upkeep/mvcc"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// Work counts the operations in one transaction of the store, for the metrics. As in etcd, a comparison counts as a
// range, and so does reading the previous pairs for a put or a delete. And a client's transaction counts as two: one
// for the comparisons and checks, and one for the operations.
type Work struct {
	Ranges, Puts, Deletes int
	PutBytes              int // of keys and values
}

// count reports work.
func (m *Machine) count(work Work) {
	if m.Worked != nil && !m.again {
		m.Worked(work)
	}
}

// withPuts adds the puts of a transaction that has not ended yet.
func (work Work) withPuts(w *mvcc.WriteTxn) Work {
	for _, change := range w.Changes() {
		if change.Type == mvccpb.Event_PUT {
			work.Puts++
			work.PutBytes += len(change.KV.Key) + len(change.KV.Value)
		}
	}
	return work
}

// needsPrevious reports whether a put reads the pair that it replaces.
func needsPrevious(r *pb.PutRequest) bool {
	return r.GetIgnoreValue() || r.GetIgnoreLease() || r.GetPrevKv()
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}

// addWork adds the ranges of the comparisons and checks on the chosen path to checks, and the ranges and deletes of its
// operations to run. Ranges are read only if a call waits for the response.
func (p *plan) addWork(r *pb.TxnRequest, answered bool, checks, run *Work) {
	checks.Ranges += p.compared
	nested := p.nested
	for _, op := range p.chosen(r) {
		switch {
		case op.GetRequestRange() != nil:
			run.Ranges += oneIf(answered)
		case needsPrevious(op.GetRequestPut()):
			checks.Ranges++
			run.Ranges++
		case op.GetRequestDeleteRange() != nil:
			run.Ranges += oneIf(op.GetRequestDeleteRange().PrevKv)
			run.Deletes++
		case op.GetRequestTxn() != nil:
			nested[0].addWork(op.GetRequestTxn(), answered, checks, run)
			nested = nested[1:]
		}
	}
}
