package watch

import "testing"

// A ring that is trimmed after each burst does not have to grow again for the next one.
func TestRingReusesItsBuffer(t *testing.T) {
	const burst, growths = 4096, 11
	var r ring
	allocations := testing.AllocsPerRun(100, func() {
		for rev := range int64(burst) {
			r.push(entry{rev: rev})
		}
		for rev := range int64(burst) {
			if e, _ := r.pop(); e.rev != rev {
				t.Fatalf("got entry %d, want %d", e.rev, rev)
			}
		}
		r.trim(0)
	})
	// With the race detector, a pool drops a quarter of its buffers.
	if allocations >= growths {
		t.Errorf("%v allocations for each burst, want fewer than %d", allocations, growths)
	}
}

// A stream that does not read keeps its buffer, so it must not get the large one of another stream.
func TestRingTakesNoMoreThanItNeeds(t *testing.T) {
	var busy, stalled ring
	for range 1000 {
		busy.push(entry{})
	}
	for busy.len() > 0 {
		busy.pop()
	}
	busy.trim(0)
	stalled.push(entry{})
	if len(stalled.buf) > 4 {
		t.Errorf("a ring with one entry has room for %d", len(stalled.buf))
	}
}
