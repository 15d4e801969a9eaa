package forecast

import (
	"fmt"

	"github.com/upkeep-kv/upkeep/internal/bytesize"
	"github.com/upkeep-kv/upkeep/quota/room"
)

// cycleSlack is the part of yesterday's swing by which a day may exceed it, and still count as the same cycle.
const cycleSlack = 0.1

// likeYesterday reports whether the file was as large at about this time of the previous day. Its growth is then part
// of a daily cycle, and says nothing about the next hours.
func (s Series) likeYesterday() bool {
	if len(s) < day {
		return false
	}
	then := len(s) - day
	_, peak := s[max(0, then-hour) : then+hour].extremes()
	low, high := s[:then+day/2].extremes()
	return s[len(s)-1].Used <= peak+cycleSlack*(high-low)
}

// repeatDay returns a warning if the last day would not fit again, with its net growth added. Otherwise it returns nil.
func (s Series) repeatDay(f File) *Warning {
	if len(s) <= day {
		return nil
	}
	last, lastDay := s[len(s)-1], s[len(s)-day:]
	// A history that is compacted levels off, so then only the data counts.
	figure := func(p Point) float64 { return p.Data * f.perByte(last) }
	if last.Compacted == lastDay[0].Compacted && (f.Window == 0 || f.Window > intervals(day)) {
		figure = func(p Point) float64 { return p.Used }
	}
	// Whole hours are compared, because a daily job does not start at exactly the same time.
	n := min(hour, len(s)-day)
	growth := max(0, s[len(s)-n:].mean(figure)-s[len(s)-day-n:len(s)-day].mean(figure))
	for i, p := range lastDay {
		if p.Used+growth >= last.Used+float64(f.Room) {
			_, peak := lastDay.extremes()
			f.MoreData = max(0, int64(p.Data*f.perByte(last))-f.Packed[room.DeleteKeys])
			text := fmt.Sprintf("if the last day repeats, %s is full in %s: it needed up to %s, and has grown "+
				"by %s. %s", f.Name, timeText(float64(i+1)), bytesize.Text(int64(peak)),
				bytesize.Text(int64(growth)), f.contentText()+". "+f.Warning())
			return &Warning{Left: intervals(float64(i + 1)), Text: text}
		}
	}
	return nil
}

// extremes returns the smallest and the largest value of Used.
func (s Series) extremes() (low, high float64) {
	low, high = s[0].Used, s[0].Used
	for _, p := range s {
		low, high = min(low, p.Used), max(high, p.Used)
	}
	return low, high
}

func (s Series) mean(figure func(Point) float64) (mean float64) {
	for _, p := range s {
		mean += figure(p) / float64(len(s))
	}
	return mean
}
