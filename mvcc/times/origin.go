package times

import (
	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// An online restore keeps the times of the cluster, but its pairs keep the revisions of their source. If that is a text
// or another cluster, these times are not theirs. So the staged file has an origin: its revision, with the time by its
// own record. If the cluster gives this revision the same time, they share their history up to it.

// originKey exists only in a staged file. Its value is one span.
const originKey = schema.UpkeepTimes + "origin"

// Origin returns the write that records the origin of a staged file, whose store is at a revision of this table.
func (t Table) Origin(revision int64) backend.Op {
	from, to := t.Of(revision)
	value := appendSum(appendSpan(nil, Span{revision, revision, from, to}, Span{}))
	return backend.Op{Bucket: schema.Upkeep, Key: []byte(originKey), Value: value}
}

// IsOriginOf reports whether a staged file is known to be an earlier state of this table's store.
func (t Table) IsOriginOf(staged revision.Scan) (is bool, err error) {
	start, end := schema.KeyRange(originKey)
	err = staged(schema.Upkeep, start, end, func(_, v []byte) error {
		if _, origin := decode(v, 0); len(origin) == 1 {
			from, to := t.Of(origin[0].Last) // may have become coarser
			is = from != 0 && from <= origin[0].From && origin[0].To <= to
		}
		return nil
	})
	return is, err
}

// OfPair is like Of, for the mod revision of a pair in the store.
func (t Table) OfPair(revision int64) (from, to int64) {
	if revision <= t.foreign {
		return 0, 0
	}
	return t.Of(revision)
}
