package stories

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/scenario"
)

// TestRecorded plays the stories that have once differed. Their scripts have the outputs of etcd, which -rewrite
// records again.
func TestRecorded(t *testing.T) {
	scenario.Each(t, "testdata/*", func(t *testing.T, path string) {
		if scenario.Rewriting() {
			playFile(t, proc.Peer(t, "etcd"), path)
		} else {
			playFile(t, virtual, path)
		}
	})
}

// On etcd, the relay blocks a member for the time that the command "defrag" names.
func TestRelayBlocks(t *testing.T) {
	t.Parallel()
	scenario.Each(t, "testdata/blocked-*", func(t *testing.T, path string) { playFile(t, proc.Peer(t, "etcd"), path) })
}

// A story that the search prints can be saved and played, also if a command in it has failed.
func TestPrintedStoryPlays(t *testing.T) {
	t.Parallel()
	story := opening(1)
	for _, line := range []string{"probe m1 put a 1", "start 1", "compact", "probe m1 json past", "probe m1 get"} {
		story = append(story, scenario.Step{Line: line})
	}
	seen, err := observe(t.Context(), virtual, story)
	if err != nil {
		t.Fatal(err)
	}
	const steps = `
probe m1 put a 1
----
revision 2

start 1
----
error: Conflict: …

compact

probe m1 json past
----
error: OutOfRange: etcdserver: mvcc: required revision has been compacted

probe m1 get
----
revision 2: k/a=1
`
	printed := expecting(story, seen).String()
	if want := opening(1).String() + steps; printed != want {
		t.Fatalf("got\n%s\nwant\n%s", printed, want)
	}
	path := filepath.Join(t.TempDir(), "story")
	if err := os.WriteFile(path, []byte(printed), 0o600); err != nil {
		t.Fatal(err)
	}
	playFile(t, virtual, path)
}

func playFile(t *testing.T, etcd, path string) {
	t.Helper()
	story, err := scenario.Read(path)
	if err != nil {
		t.Fatal(err)
	}
	scenario.Test(t, path, stageFor(etcd, story))
}
