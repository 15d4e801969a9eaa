package longrun

import (
	"fmt"
	"runtime"
	"testing"
	"time"
)

func TestSharesAddUp(t *testing.T) {
	sum := 0
	for _, part := range parts() {
		sum += part
	}
	if sum != 100 {
		t.Errorf("the shares add up to %d percent, want 100", sum)
	}
}

// named is a test that pretends to have another name, and records the message of Fatalf.
type named struct {
	*testing.T
	name, said string
}

func (n *named) Name() string { return n.name }
func (n *named) Fatalf(format string, args ...any) {
	n.said = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

// TestSeed checks that only long runs start with a new seed.
func TestSeed(t *testing.T) {
	for _, c := range []struct {
		given, seconds string
		want           func(seed uint64) bool
		only           bool
	}{
		{want: func(seed uint64) bool { return seed == 1 }},
		{seconds: "1000", want: func(seed uint64) bool { return seed > 1 }},
		{given: "7", want: func(seed uint64) bool { return seed == 7 }, only: true},
		{given: "7", seconds: "1000", want: func(seed uint64) bool { return seed == 7 }, only: true},
	} {
		t.Setenv("UPKEEP_TEST_SEED", c.given)
		t.Setenv("UPKEEP_TEST_SECONDS", c.seconds)
		if seed, only := Seed(t); !c.want(seed) || only != c.only {
			t.Errorf("with UPKEEP_TEST_SEED=%q and UPKEEP_TEST_SECONDS=%q, the seed is %d, and the only one: %v", c.given, c.seconds, seed, only)
		}
	}
}

func TestLength(t *testing.T) {
	usual := 6 * time.Second
	if testing.Short() {
		usual /= 2
	}
	for _, c := range []struct {
		name, seconds string
		want          time.Duration
		said          string
	}{
		{name: "TestSoak", want: usual},
		{name: "TestSoak/one", seconds: "1000", want: 120 * time.Second},
		{name: "TestSoak", seconds: "1", want: 6 * time.Second},
		{name: "TestSoak", seconds: "0.5", want: 6 * time.Second},
		{name: "TestSoak", seconds: "1m", said: `UPKEEP_TEST_SECONDS is "1m", which is not a number of seconds`},
		{name: "TestSoak", seconds: "-1", said: `UPKEEP_TEST_SECONDS is "-1", which is not a number of seconds`},
		{name: "TestSoak", seconds: "NaN", said: `UPKEEP_TEST_SECONDS is "NaN", which is not a number of seconds`},
		{name: "TestElse",
			said: "longrun: TestElse has no share of the time: add it to parts in tests/support/longrun"},
	} {
		t.Run(c.name+" "+c.seconds, func(t *testing.T) {
			t.Setenv("UPKEEP_TEST_SECONDS", c.seconds)
			n := &named{T: t, name: c.name}
			var got time.Duration
			done := make(chan struct{})
			go func() { defer close(done); got = Length(n, 6*time.Second) }()
			<-done
			if got != c.want || n.said != c.said {
				t.Errorf("got %v and %q, want %v and %q", got, n.said, c.want, c.said)
			}
		})
	}
}
