package observers

import (
	"slices"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

// TestRecordIsBounded adds a point and a compaction each second, for two days. One second has a burst and an alarm.
func TestRecordIsBounded(t *testing.T) {
	var r record
	end, burst := 2*kept.Milliseconds(), (30*time.Hour + 7*time.Second).Milliseconds()
	for at := int64(0); at <= end; at += 1000 {
		p := &point{At: at, Data: 100 + at/1000%7}
		if at == burst {
			p.History = 1000
			r.mark(&mark{At: at, Kind: inspectpb.DayMark_ALARM})
		}
		r.add(p)
		r.mark(&mark{At: at, Kind: inspectpb.DayMark_COMPACTION})
	}
	points, marks := r.since(0)
	if len(points) > mostRecent+2*(24*60+1) || len(marks) != mostMarks+1 {
		t.Errorf("the record has %d points and %d marks", len(points), len(marks))
	}
	if age := time.Duration(end-points[0].At) * time.Millisecond; age < kept || age > kept+2*time.Minute {
		t.Errorf("the first point is %v old", age)
	}
	if !slices.IsSortedFunc(points, func(a, b *point) int { return int(a.At - b.At) }) {
		t.Error("the points are not in order")
	}
	if !slices.ContainsFunc(points, func(p *point) bool { return p.At == burst }) || marks[0].At != burst {
		t.Error("the burst or its alarm is lost")
	}
	if points, marks = r.since(end - 1000); len(points) != 2 || len(marks) != 2 {
		t.Errorf("the last two seconds have %d points and %d marks", len(points), len(marks))
	}

	r.forget(end + 2*kept.Milliseconds())
	if points, marks = r.since(0); len(points) != 1 || points[0].At != end || len(marks) > 0 {
		t.Errorf("after two idle days, the record has %v and %v, and not only the last state", points, marks)
	}
}
