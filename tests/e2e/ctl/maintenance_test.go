package ctl

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestMaintenance runs the lines of a script on three members. Values that differ between runs are replaced by words in
// capitals. Each output is followed by the exit status if that is not 0.
func TestMaintenance(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	c := proc.Start(t, proc.Build(t, "upkeep"), 3, "--upkeep-settle=10ms", "--upkeep-check-interval=0")
	awaitIdle(t, c)
	datadriven.RunTest(t, "testdata/maintenance", func(t *testing.T, d *datadriven.TestData) string {
		if d.Cmd != "maintenance" {
			d.Fatalf(t, "unknown command %q, expected maintenance", d.Cmd)
		}
		args := append([]string{"--command-timeout=20s", "--endpoints=" + c.Members[0].ClientURL, "maintenance"}, splitQuoted(d.Input)...)
		if strings.Contains(d.Input, "--follow") {
			args = args[1:] // --command-timeout would also limit how long --follow may run
		}
		p := proc.Spawn(t, exec.Command(upkeepctl, args...))
		code := p.WaitExit()
		out := maskMaintenance(strings.ReplaceAll(p.Output(), c.Members[0].ClientURL, "<url>"))
		if code != 0 {
			return fmt.Sprintf("%s\nexit status %d", out, code)
		}
		return out
	})
}

// awaitIdle waits until nothing would delay a maintenance run. For example, a run is delayed while the other members
// have not yet connected to a member that has just started.
func awaitIdle(t *testing.T, c *proc.Cluster) {
	t.Helper()
	wait.ForSuccess(t, "the members are ready for maintenance", func() error {
		out, err := exec.Command(upkeepctl, "--endpoints="+c.Members[0].ClientURL, "maintenance", "plan", "defrag").CombinedOutput()
		if err != nil || strings.Contains(string(out), "not now") {
			return fmt.Errorf("%v\n%s", err, out)
		}
		return nil
	})
}

var (
	etcdClientLog = regexp.MustCompile(`(?m)^\{"level".*\n`)
	// The number of progress lines depends on the duration of the task, so they are removed.
	progressLine = regexp.MustCompile(`(?m)^TIME defrag MEMBER .*\n`)
	wrapped      = regexp.MustCompile(`\n {8,}`)
	changing     = []struct {
		what *regexp.Regexp
		word string
	}{
		{regexp.MustCompile(`\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(Z| UTC)`), "TIME"},
		{regexp.MustCompile(`\d\d-\d\d \d\d:\d\d `), "TIME "},
		{regexp.MustCompile(`\d+(\.\d+)? ([KMG]i)?B\b`), "SIZE"},
		{regexp.MustCompile(`\d+ %`), "N %"},
		{regexp.MustCompile(`in [0-9.]+m?s, longest pause [0-9.]+.?s`), "in LONG, longest pause SHORT"},
		{regexp.MustCompile(`\bm[012]\b`), "MEMBER"},
		{regexp.MustCompile(`[ \t]+`), " "},
		{regexp.MustCompile(`MEMBER (leader|follower)`), "MEMBER ROLE"},
	}
)

func maskMaintenance(text string) string {
	text = etcdClientLog.ReplaceAllString(text, "")
	text = wrapped.ReplaceAllString(text, " ")
	for _, c := range changing {
		text = c.what.ReplaceAllString(text, c.word)
	}
	text = progressLine.ReplaceAllString(text, "")
	return strings.TrimSpace(text)
}
