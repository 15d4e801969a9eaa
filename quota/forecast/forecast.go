// Package forecast predicts when a database file reaches its quota. It warns in three cases:
//
//   - The file has grown steadily for some minutes, for an hour or for a day, and will not level off in time.
//   - The last day would not fit again, with its net growth added. This notices a nightly import (daily.go).
//   - The content is near the quota, whatever its trend. Package room decides this.
//
// Growth alone proves nothing, because the history stops growing once it is as old as the retention. Suppose that 10 MB
// of data are overwritten at 1 MB a minute, in a quota of 100 MB. With a retention of an hour, the file levels off at
// 76 MB, and there is no warning. With two hours, it is full after 90 minutes. A file is therefore full at the later of
// two times: when its growth has used up the room, and when its data and the history of a whole window no longer fit.
//
// The exception is a new retention. It counts all earlier history as new, so the file may be full before any expires.
//
// Package advice adds the remedy to each warning.
package forecast

import (
	"cmp"
	"math"
	"time"

	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	"github.com/upkeep-kv/upkeep/quota/advice"
	"github.com/upkeep-kv/upkeep/quota/room"
)

// Interval is the time between two points of a Series. All rates are per interval.
const Interval = time.Minute

const (
	// These are the numbers of points over which a rate is measured. The short span notices a sudden change, and the
	// day a slow one.
	short, hour, day = 8, 60, 24 * 60
	// A rate is trusted for reach times as long as it was measured, and for at most a day.
	reach = 24
	// A longer span is more accurate. A shorter one replaces it only if it leaves less than soonerShare of the time.
	soonerShare = 0.8
	// revisionsLag is the number of points between two compactions, if the retention is a number of revisions.
	revisionsLag = 5
)

// Point describes the file at one moment. Sizes are in bytes.
type Point struct {
	Used      float64 // the pages in use, or with File.Packs, their size after a defragmentation
	Data      float64 // as in mvcc.Account
	Written   float64 // the size of all writes so far
	Revision  float64
	Compacted int64
}

// Series has the points of the last day and one more hour, oldest first.
type Series []Point

// Add returns the series with a new point.
func (s Series) Add(p Point) Series { return append(s[max(0, len(s)+1-day-hour):], p) }

// File describes the file at the time of the last point.
type File struct {
	advice.Situation
	Verdict room.Verdict
	Packs   bool          // whether the member defragments the file when the quota is near
	Prefix  func() string // returns the prefix with most of the history, or ""
	Room    int64         // by how much Point.Used can grow before writes are refused
	// Window is the time of history that is kept near the quota, or 0 if the retention is not a time.
	Window time.Duration
	// FirstExpiry is the time until any history is older than Window. It is 0 once the retention has run for that long.
	FirstExpiry time.Duration
}

// perByte returns the space that one byte of data or history takes in Point.Used.
func (f File) perByte(last Point) float64 {
	return last.Used / float64(max(f.Account.Data+f.Account.History, 1))
}

// UnknownTime is the time that is left if a file is nearly full, but does not grow.
const UnknownTime time.Duration = math.MaxInt64

// Warning says that a file will be full.
type Warning struct {
	Left time.Duration
	Text string

	Policy string // the retention and the quota that the policy had
	// Compaction is the revision at which Text advises a compaction, or 0.
	Compaction int64
}

// outlook is the forecast from one span of points.
type outlook struct {
	File
	points         int
	current        float64 // the part of Used that is due to the current data
	data, history  float64 // the growth of the data, and the rate at which writes add history
	revisions      float64 // the rate of new revisions
	kept           float64 // the size at which the history levels off; infinite if nothing compacts
	capacity, left float64 // the most that may be used, and the number of intervals until then
}

// Warn returns a warning if the file will be full within a day, or is nearly full. Otherwise it returns nil.
func (s Series) Warn(f File) *Warning {
	steady, daily := s.steadyGrowth(f), s.repeatDay(f)
	switch {
	case steady != nil && (daily == nil || steady.Left < 2*daily.Left): // it can tell more about the cause
		return steady
	case daily != nil:
		return daily
	case f.Verdict.Crowded || !f.Packs && f.Room < f.Quota-f.Verdict.Goal:
		return &Warning{Left: UnknownTime, Text: f.nearlyFull()}
	}
	return nil
}

// steadyGrowth returns a warning if the recent rates fill the file, and nil otherwise.
func (s Series) steadyGrowth(f File) *Warning {
	if len(s) < short || s.likeYesterday() {
		return nil
	}
	soonest := outlook{left: math.Inf(1)}
	for _, span := range []int{day, hour, short} {
		o := s.look(f, s[max(0, len(s)-span):])
		if o.left <= float64(min(reach*o.points, day)) && o.left < soonerShare*soonest.left {
			soonest = o
		}
	}
	if soonest.points == 0 {
		return nil
	}
	return &Warning{Left: intervals(soonest.left), Text: soonest.String()}
}

func intervals(n float64) time.Duration { return time.Duration(n * float64(Interval)) }

func inIntervals(d time.Duration) float64 { return float64(d) / float64(Interval) }

// look makes a forecast with the rates of the recent points.
func (s Series) look(f File, recent Series) outlook {
	last := s[len(s)-1]
	perByte := f.perByte(last)
	o := outlook{
		File: f, points: len(recent), current: last.Data * perByte, capacity: last.Used + float64(f.Room),
		left: math.Inf(1),
	}
	growth := recent.rate(func(p Point) float64 { return p.Used })
	if growth == 0 {
		return o
	}
	o.data = perByte * recent.rate(func(p Point) float64 { return p.Data })
	written := recent.rate(func(p Point) float64 { return p.Written })
	o.history = max(0, max(growth, written*perByte)-o.data)
	o.revisions = recent.rate(func(p Point) float64 { return p.Revision })
	switch {
	case f.Window > 0:
		o.kept = o.history * float64(f.Window+autocompact.SampleInterval(f.Window)) / float64(Interval)
	case f.Retention.Revisions > 0:
		o.kept = o.history * (float64(f.Retention.Revisions)/max(o.revisions, 1.0/day) + revisionsLag)
	default:
		o.kept = s.keptByClients(o.history, perByte)
	}
	o.left = max(0, float64(f.Room)/growth)
	if spare := o.capacity - o.current - o.kept; spare > 0 && !o.expiresTooLate() {
		o.left = max(o.left, spare/o.data) // infinite if the data does not grow
	}
	o.Rate = (o.data + o.history) / perByte / Interval.Seconds()
	return o
}

// expiresTooLate reports whether the file is full before the retention allows its first compaction.
func (o outlook) expiresTooLate() bool { return o.left < inIntervals(o.FirstExpiry) }

// rate returns the growth of a figure that has lasted for the whole series: the smallest step between the averages of
// its quarters. So neither an import that has ended nor the ups and downs between compactions count.
func (s Series) rate(figure func(Point) float64) float64 {
	n := len(s) / 4
	var sums [4]float64
	for i, p := range s[len(s)-4*n:] {
		sums[i/n] += figure(p)
	}
	return max(0, min(sums[1]-sums[0], sums[2]-sums[1], sums[3]-sums[2])) / float64(n*n)
}

// keptByClients returns the size at which the history levels off if clients continue to compact it, as Kubernetes does.
// It is infinite if there was no compaction, or if the next one is overdue.
func (s Series) keptByClients(rate, perByte float64) float64 {
	period, last := 0, 0 // the longest time between two compactions, and the point of the last one
	for i := 1; i < len(s); i++ {
		if s[i].Compacted > s[i-1].Compacted {
			if last > 0 {
				period = max(period, i-last)
			}
			last = i
		}
	}
	if period = cmp.Or(period, last); len(s)-1-last > period+period/2 {
		return math.Inf(1)
	}
	return max(0, s[last].Used-s[last].Data*perByte) + rate*float64(period)
}
