package mvcc

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sort"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/mvcc/index"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// HistoryQuery selects the keys and changes that Histories returns.
type HistoryQuery struct {
	Key, End []byte // range of keys, as in Store.Range
	From, To int64  // range of revisions, including both ends
	// Keys is the largest number of keys to return, starting with the lowest. Changes is the largest number of changes
	// to return for all keys together, starting with the newest. Both must be at least 1.
	Keys, Changes int
}

// Histories is the result of a HistoryQuery. It has the keys that changed in the requested revisions.
type Histories struct {
	Keys []index.History
	// MoreKeys reports whether more than HistoryQuery.Keys keys changed in the requested revisions.
	MoreKeys bool
	// CutBelow is 0 if the result is complete. Otherwise there were more than HistoryQuery.Changes changes, and those
	// below revision CutBelow are missing. A key is listed even if all its changes are missing.
	CutBelow int64
}

// historiesSizes bounds the keys that Store.Histories visits in one chunk.
var historiesSizes = pace.Sizes{First: 10000, Most: 100000}

// Histories returns the changes that the index has for a range of keys. It visits every key in the range, at the pace
// of background work. It does not delay compactions, so some of the returned changes may already be deleted.
func (s *Store) Histories(ctx context.Context, q HistoryQuery) (*Histories, error) {
	h := &Histories{}
	job := s.cfg.Pace.Start(historiesSizes)
	defer job.Close()
	for span, looked := index.NewSpan(q.Key, q.End), 0; !span.Done(); {
		if err := s.beginRead(); err != nil {
			return nil, err
		}
		visited := 0
		h.Keys, visited = s.index.Histories(h.Keys, &span, q.From, q.To, q.Keys+1-len(h.Keys), q.Changes+1)
		s.gate.RUnlock()
		if h.keepFirst(q.Keys) {
			break
		}
		h.keepSome(q.Changes)
		if looked += visited; looked >= job.Size() && !span.Done() {
			looked = 0
			if err := job.Rest(ctx); err != nil {
				return nil, err
			}
		}
	}
	h.finish(q.Changes)
	return h, nil
}

// Removable returns the number of changes that a compaction at rev would remove from a range of keys. It visits every
// key in the range, at the pace of background work.
func (s *Store) Removable(ctx context.Context, key, end []byte, rev int64) (changes int64, err error) {
	job := s.cfg.Pace.Start(historiesSizes)
	defer job.Close()
	compacted := s.CompactRevision()
	for span, looked := index.NewSpan(key, end), 0; !span.Done(); {
		if err := s.beginRead(); err != nil {
			return 0, err
		}
		more, visited := s.index.Removable(&span, compacted, rev)
		s.gate.RUnlock()
		changes += more
		if looked += visited; looked >= job.Size() && !span.Done() {
			looked = 0
			if err := job.Rest(ctx); err != nil {
				return 0, err
			}
		}
	}
	return changes, nil
}

// finish drops the oldest changes until at most limit changes are left. If any changes have been dropped, here or by
// keepSome, it sets CutBelow to the lowest remaining revision.
func (h *Histories) finish(limit int) {
	h.keepNewest(limit)
	if h.CutBelow == 0 {
		return
	}
	h.CutBelow = math.MaxInt64
	for i := range h.Keys {
		if left := h.Keys[i].Changes; len(left) > 0 {
			h.CutBelow = min(h.CutBelow, left[0].Rev.Main)
		}
	}
}

// keepFirst keeps the first keys, at most limit, and reports whether there were more. The keys must be in ascending
// order.
func (h *Histories) keepFirst(limit int) (more bool) {
	if len(h.Keys) <= limit {
		return false
	}
	h.Keys, h.MoreKeys = slices.Delete(h.Keys, limit, len(h.Keys)), true
	return true
}

// keepSlack is the factor by which the changes may exceed their limit while they are being collected.
const keepSlack = 4

// keepSome is called while changes are being collected. To limit the memory, it calls keepNewest when there are more
// than keepSlack*limit changes.
func (h *Histories) keepSome(limit int) {
	if h.changes() > keepSlack*limit {
		h.keepNewest(limit)
	}
}

func (h *Histories) changes() (n int) {
	for i := range h.Keys {
		n += len(h.Keys[i].Changes)
	}
	return n
}

// keepNewest drops the oldest changes until at most limit changes are left. It keeps or drops all changes of a revision
// together, and always keeps those of the newest one.
func (h *Histories) keepNewest(limit int) {
	var revs []int64
	for i := range h.Keys {
		for _, c := range h.Keys[i].Changes {
			revs = append(revs, c.Rev.Main)
		}
	}
	if len(revs) <= limit {
		return
	}
	slices.SortFunc(revs, func(a, b int64) int { return cmp.Compare(b, a) })
	cutBelow := min(revs[limit]+1, revs[0])
	if cutBelow <= revs[len(revs)-1] {
		return
	}
	h.CutBelow = max(h.CutBelow, cutBelow)
	for i := range h.Keys {
		all := h.Keys[i].Changes
		first := sort.Search(len(all), func(i int) bool { return all[i].Rev.Main >= cutBelow })
		h.Keys[i].Changes = slices.Clone(all[first:])
	}
}

// ReadChange calls fn with the KV that is stored for a change. The KV is valid only during the call. If a compaction
// has deleted the change, ReadChange returns false without calling fn.
func (s *Store) ReadChange(rev revision.Revision, deletion bool, fn func(*mvccpb.KeyValue)) (bool, error) {
	if err := s.beginRead(); err != nil {
		return false, err
	}
	defer s.gate.RUnlock()
	view := s.view()
	defer view.Close()
	var at [revision.TombstoneLen]byte
	raw := view.Get(revision.AppendKey(at[:0], rev, deletion))
	if len(raw) == 0 {
		return false, view.Err()
	}
	if err := view.sums.Check(rev, deletion, raw); err != nil {
		return false, view.damaged(err)
	}
	event, err := makeEvent(rev, deletion, raw)
	if err != nil {
		return false, err
	}
	fn(event.Kv)
	return true, nil
}
