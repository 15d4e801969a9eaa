package libraries

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const goTest = "go test -vet=off -tags=flaky_integration "

// suites lists published tests, which run unchanged. The search must find the bugs, and may find the further ones.
var suites = []struct {
	name, flags, command string
	bugs, further        []string
}{
	{"go-kit", "--env=ETCD_ADDR={host}:{port}", goTest + "github.com/go-kit/kit/sd/etcdv3",
		[]string{endedWatcher}, []string{lostLease}},
	// Put with KeepAlive only drains the channel of renewals.
	{"kvtools", "--base-port=4001", goTest + "github.com/kvtools/etcdv3", []string{lostLease}, nil},
}

var (
	finding  = regexp.MustCompile(`(?s)\n\d+\. With .*?To repeat it`)
	complete = regexp.MustCompile(`The command has passed under|the command fails with the faults`)
)

// TestSuites gives each suite a network of its own, because some have fixed ports.
func TestSuites(t *testing.T) {
	for _, s := range suites {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			fetch := append(strings.Fields(s.command), "-c", "-o", os.DevNull)
			if out, err := run(t, "suites", fetch...); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			line := "ip link set lo up && exec upkeep local --virtual --explore " + s.flags + " -- " + s.command
			report, err := run(t, "suites", "unshare", "-rn", "sh", "-c", line)
			if t.Log(report); !complete.MatchString(report) {
				t.Fatalf("the report is incomplete: %v", err)
			}
			missing := slices.Clone(s.bugs)
			for _, text := range finding.FindAllString(report, -1) {
				names := func(cause string) bool { return strings.Contains(unwrapped(text), cause) }
				missing = slices.DeleteFunc(missing, names)
				if !slices.ContainsFunc(slices.Concat(s.bugs, s.further), names) {
					t.Errorf("check this finding against the library's source:%s", text)
				}
			}
			if len(missing) > 0 {
				t.Errorf("no finding says %q", missing)
			}
		})
	}
}
