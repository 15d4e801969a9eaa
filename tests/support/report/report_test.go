package main

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// start returns a report on two packages, and its output.
func start() (*report, *strings.Builder) {
	var out strings.Builder
	r := newReport(&out)
	r.packages = 2
	r.elapsed = func() time.Duration { return 65 * time.Second }
	return r, &out
}

// send passes the end of a test or a package to the report, after the given output.
func send(t *testing.T, r *report, action, pkg, test, output string) {
	t.Helper()
	var events []event
	for line := range strings.Lines(output) {
		events = append(events, event{Action: "output", Package: module + pkg, Test: test, Output: line})
	}
	for _, e := range append(events, event{Action: action, Package: module + pkg, Test: test}) {
		line, err := json.Marshal(e)
		if err != nil {
			t.Fatal(err)
		}
		r.add(string(line) + "\n")
	}
}

func expect(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestPassingRun(t *testing.T) {
	r, out := start()
	r.leftOut = "./slow/..."
	r.skipFile = filepath.Join(t.TempDir(), "skipped.txt")
	send(t, r, "skip", "empty", "", "?   \tempty\t[no test files]\n")
	send(t, r, "pass", "a", "TestA/one", "    a_test.go:1: noise\n")
	send(t, r, "pass", "a", "TestA", "--- PASS: TestA (0.00s)\n")
	for _, name := range []string{"B", "C", "D", "E", "E"} {
		send(t, r, "skip", "a", "Test"+name, "    a_test.go:1: noise\n    a_test.go:2: needs "+name+"\n--- SKIP: Test\n")
	}
	send(t, r, "pass", "a", "", "PASS\nok  \ta\t1s\n")
	r.finish(nil)
	expect(t, out.String(), "100%  1:05  ok    a\nPASS in 1:05: 1 tests passed, 0 failed. "+
		`Skipped: ./slow/..., 2 × "needs E", 1 × "needs B", 1 × "needs C", 1 more; see `+r.skipFile+".\n")
	list, err := os.ReadFile(r.skipFile)
	if err != nil {
		t.Fatal(err)
	}
	expect(t, string(list), "a TestB: needs B\na TestC: needs C\na TestD: needs D\na TestE: needs E\na TestE: needs E\n")
}

func TestLongFailureIsShownAndRepeatedInShort(t *testing.T) {
	log := func(lines int) string { return strings.Repeat("    log\n", lines) }
	whole := "    cause\n" + log(50) + "    last\n"
	r, out := start()
	send(t, r, "fail", "b", "TestB", "=== RUN   TestB\n"+whole+"--- FAIL: TestB (0.00s)\n")
	send(t, r, "fail", "b", "", "FAIL\nFAIL\tb\t1s\n")
	send(t, r, "pass", "c", "", "")
	r.finish(errors.New("exit status 1"))
	expect(t, out.String(), "--- FAIL: b TestB\n"+whole+"--- FAIL: b\n 50%  1:05  FAIL  b\n100%  1:05  ok    c\n"+
		"\n======== Failures (exit status 1)\n"+
		"--- FAIL: b TestB\n    cause\n"+log(7)+"    (36 more lines)\n"+log(7)+"    last\n\n"+
		"FAIL b TestB\nFAIL b\nFAIL in 1:05: 0 tests passed, 1 failed. Skipped: nothing.\n")
}

func TestFailuresWithoutAFailedTest(t *testing.T) {
	r, out := start()
	r.add("go: no such module\n")
	send(t, r, "output", "a", "TestA", "panic: test timed out\n")
	send(t, r, "fail", "a", "", "signal: killed\n")
	r.add(`{"ImportPath":"b","Action":"build-output","Output":"b.go:1: wrong\n"}` + "\n")
	send(t, r, "fail", "b", "", "FAIL\tb [build failed]\n")
	r.finish(errors.New("exit status 1"))
	_, summary, _ := strings.Cut(out.String(), "(exit status 1)\n")
	expect(t, summary, "go: no such module\nb.go:1: wrong\n\n"+
		"--- FAIL: a\nsignal: killed\n\n"+
		"--- FAIL: a TestA (has not ended)\npanic: test timed out\n\n"+
		"FAIL a\nFAIL a TestA (has not ended)\nFAIL b\nFAIL in 1:05: 0 tests passed, 0 failed. Skipped: nothing.\n")
}

func TestTimeoutAfterAPassedTest(t *testing.T) {
	r, out := start()
	send(t, r, "pass", "a", "TestA", "harmless\npanic: test timed out after 1s\n\tTestB (1s)\n")
	send(t, r, "fail", "a", "", "")
	expect(t, out.String(), "--- FAIL: a\npanic: test timed out after 1s\n\tTestB (1s)\n 50%  1:05  FAIL  a\n")
}

func TestStrictRunFailsForASkipWithoutAListedReason(t *testing.T) {
	const noBrowser = "no browser found"
	for _, c := range []struct {
		set, reason string
		passes      bool
	}{
		{"", noBrowser, true},
		{gate, noBrowser, false},
		{full, noBrowser, false},
		{gate, "is part of the full run", true},
		{full, "is part of the full run", false},
		{full, "runs only as a child process", true},
	} {
		r, out := start()
		r.set = c.set
		send(t, r, "skip", "a", "TestA/sub", "    a_test.go:2: "+c.reason+"\n")
		send(t, r, "pass", "a", "", "")
		if passes := r.finish(nil); passes != c.passes || strings.Contains(out.String(), "FAIL a TestA/sub") == passes {
			t.Errorf("the set %q with the reason %q passes: %v, and prints\n%s", c.set, c.reason, passes, out)
		}
	}
}

func TestSkipInOneStageIsNoGap(t *testing.T) {
	r, out := start()
	r.set = gate
	send(t, r, "skip", "a", "TestA", "    a_test.go:2: is slow\n")
	send(t, r, "pass", "a", "TestA", "")
	if !r.finish(nil) || !strings.Contains(out.String(), "Skipped: nothing") {
		t.Errorf("the report is\n%s", out)
	}
}

func TestSlowest(t *testing.T) {
	r, out := start()
	r.timeFile = filepath.Join(t.TempDir(), "times.txt")
	r.add(`{"Action":"pass","Package":"a","Test":"TestQuick","Elapsed":0.5}`)
	r.add(`{"Action":"pass","Package":"a","Test":"TestSlow/sub","Elapsed":11}`)
	r.add(`{"Action":"pass","Package":"a","Test":"TestSlow","Elapsed":12}`)
	r.add(`{"Action":"pass","Package":"a","Elapsed":13}`)
	r.finish(nil)
	const want = "The slowest packages:\n   13.0 s  a\n" +
		"The slowest tests:\n   12.0 s  a TestSlow\n    0.5 s  a TestQuick\n"
	list, err := os.ReadFile(r.timeFile)
	if err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("%v; the output is\n%s", err, out)
	}
	expect(t, string(list), want)
}

func TestCommandDecidesTheResult(t *testing.T) {
	r, out := start()
	if err := run(exec.Command("go", "no-such-command"), r); err == nil {
		t.Error("the command has failed, but there is no error")
	}
	if !strings.Contains(out.String(), "no-such-command") {
		t.Errorf("the output lacks the message of the command: %q", out)
	}
}
