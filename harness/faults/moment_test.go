package faults

import "testing"

func TestNamesSurviveAsText(t *testing.T) {
	for _, key := range []string{"svc/1", "a:80", "a,b #2*", "\x00\xff%+", "ü", ":"} {
		want := Schedule{{At: Moment{"put", EscapeKey([]byte(key)), 2}, Fault: Gap}, {Request: 3, Fault: Full}}
		if got, err := ParseSchedule(want.String()); err != nil || len(got) != 2 || got[0] != want[0] || got[1] != want[1] {
			t.Errorf("%s: %v, %v", want, got, err)
		}
	}
	for _, text := range []string{"set:k:gap", "put:k", "put#0:gap", "put:*/*:gap", "put:%:gap", "put:gap,put#1:late"} {
		if _, err := ParseSchedule(text); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}

func TestPatterns(t *testing.T) {
	for pattern, want := range map[string]bool{"": true, "a/7/b": true, "a/*/b": true, "a/": false, "a/7/*/b": false} {
		if m := (Moment{Op: "put", Key: pattern}); m.Matches("put", "a/7/b") != want || m.Matches("get", "a/7/b") {
			t.Errorf("%q: want %v", pattern, want)
		}
	}
}
