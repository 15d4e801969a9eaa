package clientpath

import (
	"slices"
	"testing"
)

// TestFrames checks where a ping may be inserted, however the bytes are divided into reads.
func TestFrames(t *testing.T) {
	headers := []byte{0, 0, 2, frameHeaders, 0, 0, 0, 0, 1, 'a', 'b'}
	rest := []byte{0, 0, 0, frameContinuation, flagEndHeaders, 0, 0, 0, 1}
	stream := slices.Concat(pingFrame, headers, rest, pingFrame)
	gaps := []int{len(pingFrame), len(stream) - len(pingFrame), len(stream)}
	for cut := range len(stream) + 1 {
		var f frames
		var kinds []byte
		found := func(kind, _ byte) { kinds = append(kinds, kind) }
		if f.read(stream[:cut], found); f.between() != slices.Contains(gaps, cut) {
			t.Errorf("after %d bytes, between is %v", cut, f.between())
		}
		if f.read(stream[cut:], found); !slices.Equal(kinds, []byte{framePing, frameHeaders, frameContinuation, framePing}) {
			t.Errorf("cut after %d bytes: frames %v", cut, kinds)
		}
	}
}
