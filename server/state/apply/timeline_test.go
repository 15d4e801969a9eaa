package apply

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
)

func TestTimeline(t *testing.T) {
	var s Timeline
	at := func(minute int) time.Time { return time.Unix(0, 0).Add(time.Duration(minute) * time.Minute) }
	// expired returns the newest revision that is older than the window in the given minute. The window is 20 minutes, with a sample every
	// 10 minutes.
	expired := func(minute int) int64 {
		sample, _ := autocompact.Expired(s.After(0), at(minute), 20*time.Minute, 10*time.Minute)
		return sample.Revision
	}
	if expired(100) != 0 || !s.Last().IsZero() {
		t.Fatal("an empty timeline returned a sample")
	}
	for minute := 10; minute <= 50; minute += 10 {
		s.Add(Sample{Time: at(minute), Revision: int64(minute)}, at(20))
	}
	for minute, want := range map[int]int64{39: 0, 40: 20, 49: 20, 50: 30, 59: 30, 70: 50} {
		if got := expired(minute); got != want {
			t.Errorf("in minute %d, revision %d has expired, want %d", minute, got, want)
		}
	}
	s.Add(Sample{Time: at(30), Revision: 60}, time.Time{}) // the clock was set back
	if got := expired(50); got != 60 || !s.Last().Equal(at(30)) {
		t.Errorf("after the clock was set back: revision %d has expired, and the last sample is at %v", got, s.Last())
	}
}

// A clock that is or was ahead shortens the window by at most one interval.
func TestClockAheadKeepsTheWindow(t *testing.T) {
	const interval = 6 * time.Minute
	start := time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)
	var s Timeline
	for i := range 10 { // fills most of the window
		s.Add(Sample{Time: start.Add(time.Duration(i) * interval), Revision: int64(i + 1)}, time.Time{})
	}
	last := start.Add(9 * interval)
	for _, ahead := range []time.Duration{13 * time.Minute, 8 * time.Hour, 365 * 24 * time.Hour} {
		now := last.Add(ahead)
		if got, ok := autocompact.Expired(s.After(0), now, time.Hour, interval); ok && got.Revision > 1 {
			t.Errorf("%v ahead: revision %d has expired", ahead, got.Revision)
		}
		var jumped Timeline
		for _, sample := range s.After(0) {
			jumped.Add(sample, time.Time{})
		}
		for i := range 5 { // half of the window, by the clock that is ahead
			jumped.Add(Sample{Time: now.Add(time.Duration(i) * interval), Revision: int64(11 + i)}, time.Time{})
		}
		got, _ := autocompact.Expired(jumped.After(0), now.Add(5*interval), time.Hour, interval)
		if got.Revision < 5 || got.Revision > 6 {
			t.Errorf("%v ahead, half a window later: revision %d has expired, want 5 or 6", ahead, got.Revision)
		}
	}
	if got, ok := autocompact.Expired(s.After(0), start.Add(-24*time.Hour), time.Hour, interval); ok {
		t.Errorf("a clock that is a day behind: revision %d has expired", got.Revision)
	}
}
