package observers

import (
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

// This file keeps a record of a member's last day: the four parts of its file over time, and the compactions,
// defragmentations, snapshots and alarms that explain them. The console draws the records of all members as one chart.
//
// A member that is idle records nothing, and sets no timers. A busy one adds a point whenever its file has changed
// visibly, and otherwise once a minute. The record is only in memory, and has a fixed limit of some hundred kilobytes.

const (
	// kept is the age up to which points and marks are kept.
	kept = 24 * time.Hour
	// mostRecent is the number of points that are kept exactly as they were added.
	mostRecent = 600
	// mostMarks limits the marks of each kind, so that frequent compactions do not displace an alarm.
	mostMarks = 500
)

type (
	point = inspectpb.DayPoint
	mark  = inspectpb.DayMark
)

// inUse returns the size of the pages that are not free.
func inUse(p *point) int64 { return p.Data + p.History + p.Unused }

// record contains points and marks, oldest first. They do not change once they are added.
type record struct {
	minutes []minute // the points that are older than those in recent
	recent  []*point
	marks   []*mark
}

// minute stands for all points of one minute. With only the last one, a short burst would disappear.
type minute struct{ fullest, last *point }

func minuteOf(p *point) int64 { return p.At / time.Minute.Milliseconds() }

func (r *record) add(p *point) {
	r.recent = append(r.recent, p)
	if len(r.recent) > mostRecent {
		r.fold(r.recent[0])
		r.recent = r.recent[1:]
	}
	r.forget(p.At)
}

// fold adds a point to its minute.
func (r *record) fold(p *point) {
	n := len(r.minutes)
	if n == 0 || minuteOf(r.minutes[n-1].last) != minuteOf(p) {
		r.minutes = append(r.minutes, minute{p, p})
		return
	}
	m := &r.minutes[n-1]
	m.last = p
	if inUse(p) > inUse(m.fullest) {
		m.fullest = p
	}
}

func (r *record) mark(m *mark) {
	same, oldest := 0, 0
	for i, other := range slices.Backward(r.marks) {
		if other.Kind == m.Kind {
			same++
			oldest = i
		}
	}
	if same >= mostMarks {
		r.marks = slices.Delete(r.marks, oldest, oldest+1)
	}
	r.marks = append(r.marks, m)
}

// forget drops all that is older than a day. It keeps the last of these points, because this state lasts into the day.
func (r *record) forget(now int64) {
	begin := now - kept.Milliseconds()
	for len(r.minutes) > 1 && r.minutes[1].last.At <= begin {
		r.minutes = r.minutes[1:]
	}
	for len(r.recent) > 0 && r.recent[0].At <= begin {
		r.minutes = []minute{{r.recent[0], r.recent[0]}}
		r.recent = r.recent[1:]
	}
	for len(r.marks) > 0 && r.marks[0].At < begin {
		r.marks = r.marks[1:]
	}
}

// since returns the points and the marks at or after a time.
func (r *record) since(at int64) (points []*point, marks []*mark) {
	for _, m := range r.minutes {
		points = append(points, m.fullest, m.last)
	}
	points = append(slices.Compact(points), r.recent...)
	points = slices.DeleteFunc(points, func(p *point) bool { return p.At < at })
	marks = slices.DeleteFunc(slices.Clone(r.marks), func(m *mark) bool { return m.At < at })
	return points, marks
}
