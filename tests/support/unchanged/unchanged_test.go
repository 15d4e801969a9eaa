package unchanged

import "testing"

// run is one run of a test. Its methods return instead of ending the test.
type run struct {
	testing.TB
	failed, skipped bool
	cleanup         func()
}

func (r *run) Skip(...any)      { r.skipped = true }
func (r *run) Skipped() bool    { return r.skipped }
func (r *run) Failed() bool     { return r.failed }
func (r *run) Cleanup(f func()) { r.cleanup = f }

func TestOnlyInputsThatHavePassedAreSkipped(t *testing.T) {
	t.Chdir(t.TempDir())
	*update = true
	defer func() { *update = false }()
	for i, step := range []struct {
		input, seconds  string
		fails, wantSkip bool
	}{
		{input: "a", fails: true},
		{input: "a"},
		{input: "a", wantSkip: true},
		{input: "a", seconds: "0"}, // the full run
		{input: "b"},
		{input: "b", wantSkip: true},
		{input: "a"},
	} {
		t.Setenv("UPKEEP_TEST_SECONDS", step.seconds)
		r := &run{TB: t, failed: step.fails}
		Skip(r, step.input)
		r.cleanup()
		if r.skipped != step.wantSkip {
			t.Errorf("step %d, %+v: skipped is %v", i, step, r.skipped)
		}
	}
}
