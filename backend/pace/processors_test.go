package pace

import (
	"runtime"
	"testing"
)

// TestSecondProcessor checks that on a machine with a single processor, Go uses two while there is
// background work, and only then.
func TestSecondProcessor(t *testing.T) {
	t.Setenv("GOMAXPROCS", "1")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	expect := func(when string, want int) {
		t.Helper()
		if got := runtime.GOMAXPROCS(0); got != want {
			t.Errorf("%s: Go has %d processors, want %d", when, got, want)
		}
	}
	g := New(true)
	one, other := g.Start(Sizes{First: 1, Most: 1}), g.Start(Sizes{First: 1, Most: 1})
	expect("two jobs", 2)
	one.Close()
	expect("one job", 2)
	other.Close()
	expect("no job", 1)
	shared := New(false).Start(Sizes{First: 1, Most: 1})
	expect("a job in a process that has other work, too", 1)
	shared.Close()
}
