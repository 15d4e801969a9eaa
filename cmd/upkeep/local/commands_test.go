package local

import (
	"os"
	"path/filepath"
	"testing"
)

// TestPromptDoesNotWait checks that typed commands do not wait for members that have no majority.
func TestPromptDoesNotWait(t *testing.T) {
	o := testOptions(t, 3)
	s := startSession(t, o)
	s.out.await(t, bannerStart)
	for _, spec := range o.Specs() {
		if err := os.Mkdir(filepath.Join(spec.DataDir, "stuck"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for _, line := range []string{"kill 1 2 3", "start 1", "defrag", "advance until=leader", "start 2 3"} {
		s.commands <- line
	}
	s.out.await(t, "starting m1", "a majority of the members is missing", "a majority of the members is missing", "starting m2", "starting m3")
}
