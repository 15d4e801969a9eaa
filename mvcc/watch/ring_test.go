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
