package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// lateBytes is the minimum size of a range that is read only after its command was applied.
const lateBytes = 64 << 10

// Late is the result of a command that reads large ranges. Reading them during apply would delay all other commands. So Late pins the
// revisions of these ranges, and the caller reads them afterwards, with the same result. The caller must call either Read or Discard.
type Late struct {
	Value any // the response, without the pairs of the large ranges
	reads []lateRead
	err   error // see lateReads.damage
}

// lateRead is a range to be read at a pinned revision. The function visit stores the result in the response.
type lateRead struct {
	at      *mvcc.ReadTxn
	request *pb.RangeRequest
	// rev is the revision for the header of the response. The range is read at this revision too, unless the request contains another one.
	rev   int64
	visit func(*pb.RangeResponse)
}

// Read reads the ranges and returns the complete response. If the state was replaced by one that lacks their
// revisions, the error is backend.ErrReplaced.
func (l *Late) Read(ctx context.Context) (any, error) {
	defer l.Discard()
	if l.err != nil {
		return nil, l.err
	}
	for _, r := range l.reads {
		found, err := Range(ctx, r.at, r.request)
		if errors.Is(err, mvcc.ErrCompacted) {
			// The command is applied, but this error would tell the client that it was refused.
			return nil, backend.ErrReplaced
		}
		if err != nil {
			return nil, err
		}
		found.Header.Revision = r.rev
		r.visit(found)
	}
	return l.Value, nil
}

// Discard releases the pinned revisions.
func (l *Late) Discard() {
	for _, r := range l.reads {
		r.at.Close()
	}
}

// lateReads collects the ranges of the current command that are read after the command. Consider this transaction:
//
//	range A, put, range B, put, range C
//
// A reads the revision before the transaction, and C reads the revision of the transaction. Both can be read later. B reads
// an intermediate state that has no revision, so flush reads it before the next write.
type lateReads struct {
	// beforeWrites contains the ranges before the first write of the command. They are read at the revision before the command.
	beforeWrites []lateRead
	// afterWrite contains the ranges after the latest write. They are read at the revision that the command creates. But if another write
	// follows, flush reads them before that write.
	afterWrite []lateRead
	// damage is the error of a range that has met damage. It replaces the response, but the command still takes effect,
	// as it does on the other members and after a crash, where the range is not read.
	damage error
}

// unlessDamage returns err. If err describes damage, it is kept for the response instead.
func (l *lateReads) unlessDamage(err error) error {
	if !errors.Is(err, mvcc.ErrCorrupt) {
		return err
	}
	l.damage = fmt.Errorf("the request was applied, but its response cannot be read: %w", err)
	return nil
}

// readsOf returns a new lateReads. If no call waits for the response, the ranges need not be read, and readsOf returns nil.
func readsOf(answered bool) *lateReads {
	if !answered {
		return nil
	}
	return &lateReads{}
}

// read passes the result of a range to the function visit. A small range is read at once, and a large one after the command.
// If l is nil, no call waits for the response, and nothing is read.
func (l *lateReads) read(w *mvcc.WriteTxn, request *pb.RangeRequest, visit func(*pb.RangeResponse)) error {
	if l == nil {
		return nil
	}
	found, err := rangeWithin(context.Background(), writing{w}, request, lateBytes)
	if err == nil {
		visit(found)
		return nil
	}
	if !errors.As(err, new(*mvcc.TooLargeError)) {
		return l.unlessDamage(err)
	}
	later := lateRead{request: request, rev: w.Revision(), visit: visit}
	if len(w.Changes()) == 0 {
		l.beforeWrites = append(l.beforeWrites, later)
	} else {
		l.afterWrite = append(l.afterWrite, later)
	}
	return nil
}

// flush must be called before each write. It reads the ranges whose result the write could
// change. l is nil if no call waits for the response.
func (l *lateReads) flush(w *mvcc.WriteTxn) error {
	if l == nil {
		return nil
	}
	for _, r := range l.afterWrite {
		found, err := Range(context.Background(), writing{w}, r.request)
		if err != nil {
			return l.unlessDamage(err)
		}
		r.visit(found)
	}
	l.afterWrite = nil
	return nil
}

// result returns the response in value. If there are ranges left to read, it returns a *Late with this response
// instead. It must be called after the transaction has ended, so that its revision can be pinned.
func (l *lateReads) result(store *mvcc.Store, value any) (any, error) {
	if l != nil && l.damage != nil {
		return &Late{Value: value, err: l.damage}, nil
	}
	if l == nil || len(l.beforeWrites)+len(l.afterWrite) == 0 {
		return value, nil
	}
	late := &Late{Value: value, reads: append(l.beforeWrites, l.afterWrite...)}
	for i := range late.reads {
		r := &late.reads[i]
		var err error
		if r.at, err = store.Read(cmp.Or(max(r.request.Revision, 0), r.rev)); err != nil {
			late.reads = late.reads[:i]
			late.Discard()
			return nil, err
		}
	}
	return late, nil
}

// writing adapts a write transaction to Reader.
type writing struct{ *mvcc.WriteTxn }

func (w writing) Range(_ context.Context, key, end []byte, opt mvcc.RangeOptions) (*mvcc.RangeResult, error) {
	return w.WriteTxn.Range(key, end, opt)
}
