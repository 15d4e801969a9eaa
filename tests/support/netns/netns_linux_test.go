package netns

import "testing"

// A client may still be dialing when its test ends.
func TestCloseDuringUse(t *testing.T) {
	n := Bridge(t, "10.0.0.254/24")
	n.Inside(n.Close)
	if _, err := n.Dial(t.Context(), "10.0.0.254:1"); err == nil {
		t.Error("a closed namespace has opened a connection")
	}
}
