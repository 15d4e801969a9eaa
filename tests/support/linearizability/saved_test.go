package linearizability_test

import (
	"os"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/linearizability"
)

// TestHistory repeats the check of a saved history. UPKEEP_HISTORY names its directory.
func TestHistory(t *testing.T) {
	dir := os.Getenv("UPKEEP_HISTORY")
	if dir == "" {
		t.Skip("UPKEEP_HISTORY is not set")
	}
	h, err := linearizability.ReadHistory(dir)
	if err != nil {
		t.Fatal(err)
	}
	report := linearizability.Check(h)
	t.Log(report)
	for _, v := range report.Violations {
		t.Error(v)
	}
	if err := report.SaveTo(dir, h); err != nil {
		t.Error(err)
	}
}
