package forecast

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota/room"
)

const mib = 1 << 20

// load describes a file with 10 MiB of data and a quota of 100 MiB. Rates are in MiB per minute.
type load struct {
	overwrites, additions float64
	window                int // in minutes
	byClients             bool
	from, until           int // the minutes at which the writes begin and end; until is 0 for never
	// daily returns further data in MiB, by the day and the minute of the day. It may be nil.
	daily func(day, minute int) float64
}

// play returns the warning of each minute, until the file is full or four days have passed.
func (l load) play() (warnings []*Warning) {
	var series Series
	for minute := 1; minute <= 4*day; minute++ {
		writes, compacted := max(0, minute-l.from), 0
		if l.until > 0 {
			writes = min(minute, l.until)
		}
		if l.window > 0 {
			compacted = max(0, minute/5*5-l.window-l.from)
		}
		data, history := (10+l.additions*float64(writes))*mib, l.overwrites*float64(writes-compacted)*mib
		if l.daily != nil {
			data += l.daily(minute/day, minute%day) * mib
		}
		used := data + history
		if used >= 100*mib {
			break
		}
		series = series.Add(Point{
			Used: used, Data: data, Written: (l.overwrites + l.additions) * float64(writes) * mib,
			Compacted: int64(compacted),
		})
		f := File{Prefix: func() string { return "reports/" }, Room: int64(100*mib - used)}
		f.Name, f.MostQuota, f.Revision = "m1", 1<<30, int64(minute)
		f.Account = &schedulepb.Account{Data: int64(data), History: int64(history)}
		all := int64(used)
		f.Member = room.Member{Quota: 100 * mib, File: all}
		f.Packed = room.Sizes{all, all, all, int64(data), int64(data)}
		f.Verdict = room.Decide(room.Cluster{Members: []room.Member{f.Member}})[0]
		if !l.byClients {
			f.Window = time.Duration(l.window) * time.Minute
			f.Retention.Period = f.Window
		}
		warnings = append(warnings, series.Warn(f))
	}
	return warnings
}

func TestWarnings(t *testing.T) {
	for want, l := range map[string]load{
		"at the rate of the last 2 hours, m1 is full in 40 minutes. 87 % of its content is history, mostly of " +
			`"reports/". A retention of 24h needs 73`: {overwrites: 0.5, window: day},
		"policy set --retention 30m ": {overwrites: 0.5},
		"is current data. To prevent an alarm: run `upkeepctl maintenance policy set --quota 256MiB": {
			overwrites: 0.1, additions: 0.2, window: 60,
		},
	} {
		warnings := l.play()
		w := warnings[len(warnings)-40]
		if w == nil || !strings.Contains(w.Text, want) || w.Left < 30*time.Minute || w.Left > 60*time.Minute {
			t.Errorf("%+v, 40 minutes before the end: %+v, want %q", l, w, want)
		}
	}
}

// A load that begins after a quiet time must be judged by its own rate, also if the quiet time was longer than a day.
func TestLoadAfterAQuietTime(t *testing.T) {
	for _, quiet := range []int{90, 2 * day} {
		warnings := load{overwrites: 0.8, window: day, from: quiet}.play()
		for minute := quiet + 10; minute < len(warnings)-5; minute++ {
			left := intervals(float64(len(warnings) - minute))
			if w := warnings[minute]; w == nil || w.Left < left*3/4 || w.Left > left*4/3 {
				t.Fatalf("after %d quiet minutes, with %v left: %+v", quiet, left, w)
			}
		}
	}
}

func TestNightlyImport(t *testing.T) {
	warnings := load{window: hour, daily: func(day, minute int) float64 { return 32 * float64(day) }}.play()
	for minute := 2*day + hour; minute < len(warnings); minute++ { // the third import does not fit
		left := intervals(float64(len(warnings) - minute))
		w := warnings[minute]
		if w == nil || !strings.Contains(w.Text, "if the last day repeats") || w.Left > left+time.Minute {
			t.Fatalf("with %v left: %+v", left, w)
		}
	}
	if w := warnings[day+day/2]; w != nil {
		t.Errorf("while another import fits: %s", w.Text)
	}
}

func TestNearlyFull(t *testing.T) {
	warnings := load{daily: func(int, int) float64 { return 75 }}.play()
	const want = "m1 is nearly full: it needs 85 MiB of its quota of 100 MiB. 100 % of its content is current data"
	for minute, w := range warnings {
		if w == nil || !strings.HasPrefix(w.Text, want) || w.Left != UnknownTime {
			t.Fatalf("in minute %d: %+v", minute, w)
		}
	}
}

func TestNoWarnings(t *testing.T) {
	// Data is added in the morning and deleted in the afternoon, each day a quarter of an hour earlier.
	office := func(day, minute int) float64 { return 55 * max(0, 1-math.Abs(float64(minute-720+15*day))/240) }
	for _, l := range []struct {
		load
		from int
	}{
		{load{overwrites: 1, window: 60}, 0},
		{load{overwrites: 0.045, window: day}, 0},
		{load{overwrites: 6, window: 5, byClients: true}, 10},
		{load{additions: 4, until: 10}, 25},
		{load{window: 60, daily: office}, day},
	} {
		for minute, w := range l.play() {
			if w != nil && minute >= l.from {
				t.Errorf("%+v, in minute %d: %s", l, minute, w.Text)
				break
			}
		}
	}
}
