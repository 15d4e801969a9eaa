package keyspace

import (
	"bytes"
	"context"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Cursor is a position among key-value pairs that are ordered by key. A new one is at the first pair.
type Cursor interface {
	// Pair returns the pair at the position, or nil at the end. The caller may keep it.
	Pair() *mvccpb.KeyValue
	// Advance moves to the next pair. It must not be called at the end.
	Advance(ctx context.Context) error
}

// Difference describes a key in two states. From is nil if the key was added, and To if it was deleted.
type Difference struct{ From, To *mvccpb.KeyValue }

// Key returns the key that differs.
func (d Difference) Key() []byte {
	if d.From != nil {
		return d.From.Key
	}
	return d.To.Key
}

// Equal reports whether two pairs have the same value and lease, or are both nil. It ignores revisions and versions,
// which no client can set.
func Equal(a, b *mvccpb.KeyValue) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Lease == b.Lease && bytes.Equal(a.Value, b.Value)
}

// Compare calls report for each key whose pairs are not Equal, in the order of the keys.
func Compare(ctx context.Context, from, to Cursor, report func(Difference) error) error {
	for from.Pair() != nil || to.Pair() != nil {
		d := lowest(from.Pair(), to.Pair())
		var err error
		if !Equal(d.From, d.To) {
			err = report(d)
		}
		if err == nil && d.From != nil {
			err = from.Advance(ctx)
		}
		if err == nil && d.To != nil {
			err = to.Advance(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// lowest returns the pair with the lower key, or both if they have the same key.
func lowest(from, to *mvccpb.KeyValue) Difference {
	if from != nil && to != nil {
		switch bytes.Compare(from.Key, to.Key) {
		case -1:
			to = nil
		case 1:
			from = nil
		}
	}
	return Difference{from, to}
}
