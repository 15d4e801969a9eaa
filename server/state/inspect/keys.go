package inspect

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/index"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/mvcc/times"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// history is the key history of a running member (*mvcc.Store) or of a file.
type history interface {
	Revision() int64
	// CompactRevision returns the revision of the latest compaction. It is 0 or less if there was none.
	CompactRevision() int64
	Histories(ctx context.Context, q mvcc.HistoryQuery) (*mvcc.Histories, error)
	ReadChange(rev revision.Revision, deletion bool, fn func(*mvccpb.KeyValue)) (found bool, err error)
	Survey(ctx context.Context, wanted func(key []byte) bool, fn func(*mvcc.Stored), rested func(read int64) error) error
}

// keys implements the calls that return keys and their history.
type keys struct {
	history
	self  func() *inspectpb.Member
	times times.Table
}

func (m Inspector) keys() keys { return keys{m.Store, m.self, m.Parts.Times.Table(0)} }
func (f *Files) keys() keys    { return keys{f.store, f.self, f.times} }

func (k keys) revisions() *inspectpb.Revisions {
	return &inspectpb.Revisions{Current: k.Revision(), Compacted: k.CompactRevision()}
}

// orAll returns the range of all keys if the given range is empty.
func orAll(key, end []byte) ([]byte, []byte) {
	if len(key) == 0 && len(end) == 0 {
		return []byte{0}, []byte{0}
	}
	return key, end
}

// limit returns the number of items to return: the requested number or, if that is 0, the usual one.
func limit(name string, requested, usual, most int64) (int, error) {
	switch {
	case requested == 0:
		return int(usual), nil
	case requested < 0 || requested > most:
		return 0, status.Errorf(codes.InvalidArgument, "%s is %d, but must be from 1 to %d, or 0 for the default, %d", name, requested, most, usual)
	}
	return int(requested), nil
}

const (
	usualValueBytes = 256
	mostValueBytes  = 64 << 10
	// answerBytes is the maximum total size of the values in an answer.
	answerBytes = 4 << 20
)

// values reads the details of changes from the database, such as values and sizes. When the answer is full, it omits the values.
type values struct {
	history
	revisions  *inspectpb.Revisions
	times      times.Table
	each, left int
}

func (k keys) values(wish int64, revisions *inspectpb.Revisions) (*values, error) {
	v := &values{history: k.history, revisions: revisions, times: k.times, left: answerBytes}
	var err error
	if wish >= 0 {
		v.each, err = limit("value_limit", wish, usualValueBytes, mostValueBytes)
	}
	return v, err
}

// changes returns the details of the given changes. It omits changes that are compacted, or that a running compaction is about to delete.
// If there is no room for all values, only the latest changes include them.
func (v *values) changes(all []index.Change) (changes []*inspectpb.Change, err error) {
	for _, c := range slices.Backward(all) {
		switch {
		case c.RemovedBy != 0 && c.RemovedBy <= v.revisions.Compacted:
			continue
		case !c.Deletion && c.RemovedBy > v.revisions.Current: // the key has changed since the request began
			c.RemovedBy = 0
		}
		change := &inspectpb.Change{Revision: c.Rev.Main, Sub: c.Rev.Sub, Deletion: c.Deletion, RemovedBy: c.RemovedBy}
		change.WrittenFrom, change.WrittenTo = v.times.OfPair(c.Rev.Main)
		found, err := v.ReadChange(c.Rev, c.Deletion, func(kv *mvccpb.KeyValue) {
			change.CreateRevision, change.Version, change.Lease = kv.CreateRevision, kv.Version, kv.Lease
			change.ValueBytes = int64(len(kv.Value))
			change.Value = append(change.Value, kv.Value[:min(len(kv.Value), v.each, v.left)]...)
			v.left -= len(change.Value)
		})
		if err != nil {
			return nil, err
		}
		if found {
			changes = append(changes, change)
		}
	}
	slices.Reverse(changes)
	return changes, nil
}
