package health

import (
	"testing"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// The texts are spelled out as released members send and expect them. If this fails, restore the text in the product.
func TestHealthOfReleases(t *testing.T) {
	for text, want := range map[string]State{
		"":                               Healthy,
		"does not answer":                Unreachable,
		"cannot write to its log":        WALStalled,
		"has not caught up with the log": Lagging,
		"does not answer its clients, as during a defragmentation": Unfit,
	} {
		if got := Of(&schedulepb.Figures{Unhealthy: text}); got != want {
			t.Errorf("%q means health %d, want %d", text, got, want)
		}
	}
}
