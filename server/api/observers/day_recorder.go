package observers

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/server/state/replica"
)

const (
	// A change is visible if it is more than a fiftieth of the file. A change of only the pages in use must also be
	// more than visibleBytes.
	visiblePart  = 50
	visibleBytes = 32 << 10
	// leastRest is the shortest time between two points.
	leastRest = 100 * time.Millisecond
	// smallChangeRest is the time between two points while the changes are not visible.
	smallChangeRest = time.Minute
)

// DayRecorder writes the record of one member. Its methods may be called concurrently.
type DayRecorder struct {
	member  uint64
	state   *replica.State
	started time.Time
	changed chan struct{} // capacity 1
	// marked is set until a mark has got its point. A compaction changes the account even after its last commit.
	marked atomic.Bool

	mu struct {
		sync.Mutex
		record
		// waiting is the time of the latest change, while that has no point yet. Otherwise, it is 0.
		waiting int64
	}
}

// NewDayRecorder returns a DayRecorder whose record begins now.
func NewDayRecorder() *DayRecorder {
	return &DayRecorder{started: time.Now(), changed: make(chan struct{}, 1)}
}

// Open sets the member. It must be called before Run and before the first request.
func (r *DayRecorder) Open(member uint64, state *replica.State) {
	r.member = member
	r.state = state
}

// Changed tells the DayRecorder that the file has changed. It does not block.
func (r *DayRecorder) Changed() { routine.Signal(r.changed) }

// Mark records an event that has just ended. It sets the time of m, which the caller must not use afterwards.
func (r *DayRecorder) Mark(m *inspectpb.DayMark) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m.At = r.now()
	r.mu.mark(m)
	r.marked.Store(true)
	r.Changed()
}

func (r *DayRecorder) now() int64 { return time.Since(r.started).Milliseconds() }

// glance contains the figures that show whether a new point is worthwhile.
type glance struct {
	file, inUse, revision int64
	origin                backend.Origin
	alarms                []pb.AlarmType // those that are raised for this member
}

func (r *DayRecorder) glance() glance {
	sizes := r.state.Backend.Sizes()
	g := glance{
		file: sizes.File, inUse: sizes.Live(), revision: r.state.Store.Revision(), origin: r.state.Backend.Origin(),
	}
	for _, alarm := range []pb.AlarmType{pb.AlarmType_NOSPACE, pb.AlarmType_CORRUPT} {
		if r.state.Alarms.Raised(quota.Alarm{Member: r.member, Type: alarm}) {
			g.alarms = append(g.alarms, alarm)
		}
	}
	return g
}

// Run records the changes of the file and of the alarms until ctx ends.
func (r *DayRecorder) Run(ctx context.Context) {
	var shown glance // by the latest point
	var added time.Time
	due := time.NewTimer(0)
	defer due.Stop()
	for seen := r.glance(); ; {
		select {
		case <-ctx.Done():
			return
		case <-r.changed:
		case <-r.state.Changed.Day:
		case <-due.C:
		}
		g := r.glance()
		r.markChanges(seen, g)
		if g.file != seen.file || g.inUse != seen.inUse || g.revision != seen.revision {
			r.mu.Lock()
			r.mu.waiting = r.now()
			r.mu.Unlock()
		}
		seen = g
		ofFile, ofUse := max(g.file-shown.file, shown.file-g.file), max(g.inUse-shown.inUse, shown.inUse-g.inUse)
		wait := leastRest
		switch {
		case r.marked.Swap(false):
			wait = 0
		case ofFile == 0 && ofUse == 0 && g.revision == shown.revision:
			continue
		case ofFile <= g.file/visiblePart && ofUse <= max(g.file/visiblePart, visibleBytes):
			wait = smallChangeRest
		}
		if left := wait - time.Since(added); left > 0 {
			due.Reset(left)
			continue
		}
		p := r.point()
		r.mu.Lock()
		if wait > 0 && r.mu.waiting > 0 {
			p.At = r.mu.waiting // the file has not changed at the end of the rest
		}
		r.mu.waiting = 0
		r.mu.add(p)
		r.mu.Unlock()
		shown = g
		added = time.Now()
	}
}

// markChanges marks a new file and the changes of alarms.
func (r *DayRecorder) markChanges(old, g glance) {
	var marks []*mark
	if g.origin.Replacements != old.origin.Replacements {
		m := &mark{Kind: inspectpb.DayMark_REPLACEMENT, Before: g.origin.SizeBefore, After: g.origin.SizeAfter}
		if g.origin.Defragmented {
			m.Kind = inspectpb.DayMark_DEFRAGMENTATION
		}
		marks = append(marks, m)
	}
	for _, alarm := range g.alarms {
		if !slices.Contains(old.alarms, alarm) {
			marks = append(marks, &mark{Kind: inspectpb.DayMark_ALARM, Alarm: alarm.String()})
		}
	}
	for _, alarm := range old.alarms {
		if !slices.Contains(g.alarms, alarm) {
			marks = append(marks, &mark{Kind: inspectpb.DayMark_DISARM, Alarm: alarm.String()})
		}
	}
	for _, m := range marks {
		r.Mark(m)
	}
}

// point returns the present state of the file.
func (r *DayRecorder) point() *point {
	a := r.state.Store.Parts()
	g := r.glance()
	return &point{
		At: r.now(), Data: a.Data, History: a.History, Unused: a.Unused, Free: a.Free,
		Revision: g.revision, Alarmed: len(g.alarms) > 0,
	}
}
