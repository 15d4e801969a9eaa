package simulation

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/replay"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// isReplayed reports whether TestSimulation leaves its seeds to the exact replay. The race detector and a long run need
// Go's ordinary runtime. A single seed is what the replay itself asks for.
func isReplayed(t *testing.T) bool {
	_, single := longrun.Seed(t)
	return !single && !longrun.Asked(t) && !virtual.RaceDetector
}

// replaySeeds runs each seed in a process of its own with the exact replay, so that a seed that fails will fail again.
func replaySeeds(t *testing.T) {
	program, err := replay.Build(mutatedFiles(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := program.Close(); err != nil {
			t.Error(err)
		}
	})
	for seed := range seeds(t) {
		runSeed(t, seed, func(t *testing.T) {
			t.Parallel()
			result, err := program.Run(t.Context(), replay.Plan{Seed: seed}, replay.Options{Long: true})
			switch {
			case err != nil:
				t.Fatal(err)
			case result.Failed:
				t.Fatalf("%s\nto repeat this failure exactly: %s", result.Output, result.Plan.Command())
			}
			t.Log(result.Output)
		})
	}
}

// mutatedFiles returns the files that tests/prove has changed for this test, by the path of the original.
func mutatedFiles(t *testing.T) map[string]string {
	path := os.Getenv("UPKEEP_TEST_OVERLAY")
	if path == "" {
		return nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var overlay struct{ Replace map[string]string }
	if err := json.Unmarshal(text, &overlay); err != nil {
		t.Fatal(err)
	}
	return overlay.Replace
}
