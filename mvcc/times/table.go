package times

import (
	"fmt"
	"sort"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

// Span says that revision First was written in the second From, revision Last in the second To, and the others in
// between. Seconds count from the Unix epoch. The revisions that a recovery skips count as written by it.
type Span struct {
	First, Last int64
	From, To    int64
}

// Table has the times of a store at one moment. The zero value knows none.
type Table struct {
	// Spans ascend by revision, and do not overlap. Their times usually ascend, too.
	Spans []Span
	// Current is the revision of the store.
	Current int64
	// foreign is the revision up to which the pairs in the store may come from another history; see origin.go.
	foreign int64
}

// FromProto returns the table in the response of a member.
func FromProto(r *inspectpb.TimesResponse) Table {
	t := Table{Current: r.GetRevisions().GetCurrent()}
	for _, s := range r.GetSpans() {
		t.Spans = append(t.Spans, Span{s.FirstRevision, s.LastRevision, s.FirstSecond, s.LastSecond})
	}
	return t
}

// Proto returns the spans for a response.
func (t Table) Proto() []*inspectpb.TimeSpan {
	spans := make([]*inspectpb.TimeSpan, len(t.Spans))
	for i, s := range t.Spans {
		spans[i] = &inspectpb.TimeSpan{
			FirstRevision: s.First, LastRevision: s.Last, FirstSecond: s.From, LastSecond: s.To,
		}
	}
	return spans
}

// Of returns the earliest and the latest second in which a revision may have been written. They are equal unless the
// revision is old, and 0 if its time is unknown.
func (t Table) Of(revision int64) (from, to int64) {
	i := sort.Search(len(t.Spans), func(i int) bool { return t.Spans[i].Last >= revision })
	if i == len(t.Spans) || t.Spans[i].First > revision {
		return 0, 0
	}
	switch s := t.Spans[i]; revision {
	case s.First:
		return s.From, s.From
	case s.Last:
		return s.To, s.To
	default:
		return s.From, s.To
	}
}

// Tolerance is the largest difference between two clocks that are both taken to be right.
const Tolerance = 5 * time.Second

// Before returns the revision that was current when the second of at began. If that is not certain, the error names
// the possible revisions. now is the time of the leader.
func (t Table) Before(at, now time.Time) (int64, error) {
	name := Text(at.Unix())
	if at.After(now.Add(Tolerance)) {
		return 0, fmt.Errorf("%s is in the future; the clock of the cluster shows %s", name, Text(now.Unix()))
	}
	found := t.crossings(at.Unix(), now.Add(Tolerance).Unix())
	if len(found) > 1 {
		var names []string
		for _, c := range found[:min(len(found), 3)] {
			names = append(names, c.String())
		}
		return 0, fmt.Errorf("a clock was set back, so %s has occurred more than once; use a revision: it was %s",
			name, strings.Join(names, ", and then "))
	}
	if found[0].low < found[0].high {
		return 0, fmt.Errorf("the revision at %s is unknown; use a revision: it was %s", name, found[0])
	}
	return found[0].low, nil
}

// crossing has the bounds of the revision at which the clock has reached a second.
type crossing struct{ low, high int64 }

func (c crossing) String() string {
	if c.low == c.high {
		return fmt.Sprint(c.low)
	}
	return fmt.Sprintf("one of %d..%d", c.low, c.high)
}

// crossings returns each place in the history at which the clock has reached a second. There is at least one. Spans
// after the second latest are ignored.
func (t Table) crossings(second, latest int64) (found []crossing) {
	low, isEarlier := int64(1), true // the last known revision, and whether it is before the second
	for _, s := range t.Spans {
		switch {
		case s.To > latest:
			continue
		case s.To < second:
		case s.From < second:
			found = append(found, crossing{s.First, s.Last - 1})
		case isEarlier:
			found = append(found, crossing{low, s.First - 1})
		}
		low, isEarlier = s.Last, s.To < second
	}
	if isEarlier {
		found = append(found, crossing{low, t.Current})
	}
	return found
}

// Text returns a second as commands print and accept it.
func Text(second int64) string { return time.Unix(second, 0).UTC().Format(time.RFC3339) }
