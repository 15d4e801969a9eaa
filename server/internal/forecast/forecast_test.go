package forecast

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/mvcc"
)

// load describes a file with 10 MiB of data and a quota of 100 MiB. Rates are in MiB per minute.
type load struct {
	overwrites, additions float64
	window                int // in minutes
	byClients             bool
	until                 int // the minute at which the writes end; 0 for never
}

// play returns the warning of each minute, until the file is full or two days have passed.
func (l load) play() (warnings []*Warning) {
	const mib = 1 << 20
	var series Series
	rng := rand.New(rand.NewPCG(1, 1))
	for minute := 1; minute <= 2*day; minute++ {
		writes, compacted := minute, 0
		if l.until > 0 {
			writes = min(minute, l.until)
		}
		if l.window > 0 {
			compacted = max(0, minute/5*5-l.window)
		}
		data, history := (10+l.additions*float64(writes))*mib, l.overwrites*float64(writes-compacted)*mib
		used := data + history
		if used >= 100*mib {
			break
		}
		series = series.Add(Point{
			Used: used, Data: data + min(history, used/50)*rng.NormFloat64(),
			Written: (l.overwrites + l.additions) * float64(writes) * mib, Compacted: int64(compacted),
		})
		f := File{Member: "m1", Prefix: "reports/", Room: int64(100*mib - used)}
		f.Account = mvcc.Account{File: int64(used), Data: int64(data), History: int64(history)}
		if !l.byClients {
			f.Window = time.Duration(l.window) * time.Minute
		}
		warnings = append(warnings, series.Warn(f))
	}
	return warnings
}

func TestWarnings(t *testing.T) {
	for want, l := range map[string]load{
		"at the rate of the last hour, m1 is full in 40 minutes. 87 % of its file is history, mostly of `reports/`. " +
			"A retention of 24h needs 73": {overwrites: 0.5, window: day},
		"Nothing compacts it; --auto-compaction-retention=2h": {overwrites: 0.5},
		"is current data: delete keys":                        {overwrites: 0.1, additions: 0.2, window: 60},
	} {
		warnings := l.play()
		w := warnings[len(warnings)-40]
		if w == nil || !strings.Contains(w.Text, want) || w.Left < 30*time.Minute || w.Left > 60*time.Minute {
			t.Errorf("%+v, 40 minutes before the end: %+v, want %q", l, w, want)
		}
	}
}

func TestNoWarnings(t *testing.T) {
	for l, from := range map[load]int{
		{overwrites: 1.2, window: 60}:               0,
		{overwrites: 0.05, window: day}:             0,
		{overwrites: 7, window: 5, byClients: true}: 10,
		{additions: 5, until: 10}:                   25,
	} {
		for minute, w := range l.play() {
			if w != nil && minute >= from {
				t.Errorf("%+v, in minute %d: %s", l, minute, w.Text)
				break
			}
		}
	}
}
