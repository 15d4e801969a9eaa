package stories

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

var rewrite = flag.Bool("rewrite", false, "record the observations of the stories in testdata on etcd")

// TestRecorded plays the stories that have once differed, and compares them with the recorded observations of etcd.
func TestRecorded(t *testing.T) {
	files, err := filepath.Glob("testdata/*.story")
	if len(files) == 0 {
		t.Fatalf("there are no stories: %v", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			steps, onEtcd := read(t, file)
			if *rewrite {
				onEtcd = record(t, file, steps)
			}
			seen, err := stage{upkeep: upkeep(t)}.play(t.Context(), steps, onEtcd)
			if err != nil {
				t.Fatal(err)
			}
			if !slices.EqualFunc(seen, onEtcd, same) {
				t.Errorf("on etcd:\n%swith --like=etcd:\n%s", steps.with(onEtcd), steps.with(seen))
			}
		})
	}
}

// On etcd, the relay blocks a member for the time that the command "defrag" names.
func TestRelayBlocks(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"blocked-member", "blocked-leader"} {
		steps, want := read(t, "testdata/"+name+".story")
		seen, err := stage{upkeep(t), proc.Peer(t, "etcd")}.play(t.Context(), steps, want)
		if err != nil || !slices.Equal(seen, want) {
			t.Errorf("got %q, %v, want\n%s", seen, err, steps.with(want))
		}
	}
}

func read(t *testing.T, file string) (steps story, seen []string) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		step, said, _ := strings.Cut(line, "=>")
		steps, seen = append(steps, strings.TrimSpace(step)), append(seen, strings.TrimSpace(said))
	}
	return steps, seen
}

func record(t *testing.T, file string, steps story) []string {
	seen, err := stage{upkeep(t), proc.Peer(t, "etcd")}.play(t.Context(), steps, nil)
	if err == nil {
		err = os.WriteFile(file, []byte(steps.with(seen)), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	return seen
}
