package local

import (
	"os"
	"path/filepath"
	"testing"
	"time"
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
	const refused = "the cluster has no quorum"
	s.out.await(t, "starting m1", refused, refused, "starting m2", "starting m3")
}

// TestStartWithStuckMember checks that a start does not wait forever for a member that never serves clients.
func TestStartWithStuckMember(t *testing.T) {
	o := testOptions(t, 2)
	o.patience = time.Millisecond
	s := startSession(t, o)
	s.out.await(t, bannerStart)
	check(t, s.end(t))

	create(t, o.Dir, "m2/stuck")
	s = startSession(t, o)
	s.out.await(t, bannerStart, "m2 does not serve clients: starting")
	check(t, s.end(t))

	create(t, o.Dir, "m1/broken")
	o.mode = "start"
	s = startSession(t, o)
	if <-s.done; s.err == nil || s.err.Error() != "m1 does not serve clients: cannot go on" {
		t.Errorf("%v\n%s", s.err, s.out)
	}
}
