package maintenance

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// CompareClock ignores a difference between two clocks that may come from the duration of the request.
func TestCompareClock(t *testing.T) {
	asked := time.Now()
	for _, test := range []struct{ shown, roundTrip, want time.Duration }{
		{shown: 2 * time.Second, roundTrip: 3 * time.Second, want: 0},
		{shown: 9 * time.Second, roundTrip: 3 * time.Second, want: 6 * time.Second},
		{shown: -9 * time.Second, roundTrip: 3 * time.Second, want: -9 * time.Second},
	} {
		f := &schedulepb.Figures{Time: asked.Add(test.shown).UnixNano()}
		CompareClock(f, asked, test.roundTrip)
		if got := time.Duration(f.ClockAhead); got != test.want {
			t.Errorf("the clock shows %v after the request, which took %v: ahead by %v, want %v", test.shown, test.roundTrip, got, test.want)
		}
	}
	old := &schedulepb.Figures{}
	if CompareClock(old, asked, time.Second); old.ClockAhead != 0 {
		t.Errorf("a member that sent no time is ahead by %v", time.Duration(old.ClockAhead))
	}
}

func TestWrongClocks(t *testing.T) {
	const unknown = time.Duration(1)
	for _, test := range []struct {
		name  string
		ahead []time.Duration // relative to the clock of the member that sent the request
		want  []string
	}{
		{name: "alone", ahead: []time.Duration{0}},
		{name: "nearly equal", ahead: []time.Duration{0, 4 * time.Second, -time.Second}},
		{name: "one is ahead", ahead: []time.Duration{0, time.Hour, time.Second}, want: []string{"m1 1h0m0s the others'"}},
		{name: "the one that asked is behind", ahead: []time.Duration{0, time.Hour, time.Hour}, want: []string{"m0 -1h0m0s the others'"}},
		{name: "two of five", ahead: []time.Duration{0, time.Hour, 0, -time.Minute, 0}, want: []string{"m1 1h0m0s the others'", "m3 -1m0s the others'"}},
		{name: "one of two", ahead: []time.Duration{0, time.Hour}, want: []string{"m1 1h0m0s that of m0, and no majority of the clocks agrees"}},
		{name: "a member of etcd", ahead: []time.Duration{0, 0, unknown}},
		{name: "only one sends its time", ahead: []time.Duration{0, unknown, unknown}},
	} {
		t.Run(test.name, func(t *testing.T) {
			var members []*schedulepb.Figures
			for i, ahead := range test.ahead {
				f := &schedulepb.Figures{Member: uint64(i + 1), Name: fmt.Sprint("m", i), IsLeader: i == 0, Time: 1, ClockAhead: int64(ahead)}
				if ahead == unknown {
					f.Time, f.ClockAhead = 0, 0
				}
				members = append(members, f)
			}
			var got []string
			for _, w := range WrongClocks(members) {
				got = append(got, fmt.Sprintf("%s %v %s", w.Member.Name, w.Ahead, w.Than))
			}
			if !slices.Equal(got, test.want) {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}
