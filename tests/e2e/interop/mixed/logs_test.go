package mixed

import (
	"flag"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// onlyEtcds runs the tests with etcd instead of Upkeep, and records the warnings and errors of the members in
// usualFile.
var onlyEtcds = flag.Bool("etcds", false, "run the same steps with etcd only, and record the warnings and errors of the members")

// usualFile lists the warnings and errors that members of etcd log during these tests if all members run etcd. Each
// line has a level and a message.
const usualFile = "testdata/usual.txt"

// ourProgram returns the program that replaces members of the given etcd version.
func ourProgram(t *testing.T, etcd string) string {
	t.Helper()
	if *onlyEtcds {
		return proc.Peer(t, etcd)
	}
	return proc.Build(t, "upkeep")
}

// needsUpkeep skips a test that checks features of Upkeep when the tests run with etcd only.
func needsUpkeep(t *testing.T) {
	t.Helper()
	if *onlyEtcds {
		t.Skip("the test needs Upkeep")
	}
}

// ownID matches a member ID in the log messages of raft.
var ownID = regexp.MustCompile(`\b[0-9a-f]{15,16}\b`)

// watchLogs fails the test if a member of etcd logs a warning or an error that does not occur in clusters without
// Upkeep.
func watchLogs(t *testing.T, c *proc.Cluster) {
	t.Helper()
	t.Cleanup(func() {
		known, counts := usual(t), map[string]int{}
		for _, m := range c.Members {
			for _, version := range []string{"etcd", "etcd-3.6", "etcd-3.5"} {
				for _, complaint := range m.Complaints(proc.Peer(t, version)) {
					line := complaint.Level + " " + ownID.ReplaceAllString(complaint.Message, "ID")
					counts[line]++
					if counts[line] == 1 && !slices.Contains(known, line) && !*onlyEtcds && isOfPeers(complaint) {
						t.Errorf("%s of %s has an unusual log line: %s", m.Name, version, complaint.Line)
					}
				}
			}
		}
		lines := slices.Sorted(maps.Keys(counts))
		for _, line := range lines {
			t.Logf("%4d × %s", counts[line], line)
		}
		if *onlyEtcds && !t.Failed() {
			recordUsual(t, lines)
		}
	})
}

// isOfPeers reports whether a warning or an error may be about other members. The tests ignore all others, because they
// can occur at any time on a busy machine. These include the messages of gRPC, which etcd uses only to serve clients.
// A member that has to wait for a processor also takes the delay for a wrong clock.
func isOfPeers(c proc.Complaint) bool {
	if strings.Contains(c.Line, "WARNING: [core]") || c.Message == "prober found high clock drift" {
		return false
	}
	return c.Level != "warn" || slices.ContainsFunc([]string{"rafthttp/", "version/", "membership/", "etcdserver/cluster_util.go"},
		func(place string) bool { return strings.HasPrefix(c.Caller, place) })
}

func usual(t *testing.T) []string {
	t.Helper()
	data, err := os.ReadFile(usualFile)
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(data)), "\n")
}

// recordUsual adds lines to usualFile. Concurrent tests would overwrite each other's lines, so the tests must run with
// -parallel 1.
func recordUsual(t *testing.T, lines []string) {
	t.Helper()
	all := slices.DeleteFunc(append(usual(t), lines...), func(line string) bool { return line == "" })
	slices.Sort(all)
	if err := os.MkdirAll(filepath.Dir(usualFile), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(usualFile, []byte(strings.Join(slices.Compact(all), "\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}
