package ctl

import (
	"fmt"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// rewordings lists errors that upkeepctl words differently from etcd's tools. Before the comparison, both versions are
// replaced by the same text. Explanations that only upkeepctl prints are removed.
var rewordings = []struct {
	either *regexp.Regexp
	as     string
}{
	{regexp.MustCompile(`strconv\.\w+: parsing ("[^"]*"): invalid syntax|("[^"]*") is not a number`), `<$1$2 is no number>`},
	{regexp.MustCompile(`context deadline exceeded|"[^"]*" is not an endpoint; .*`), `<no answer>`},
	{regexp.MustCompile(`The oldest revision to watch from is now \d+\.\n`), ``},
	{regexp.MustCompile(`; set ETCDCTL_ENDPOINTS or --endpoints to one of them`), ``},
	{regexp.MustCompile(`\n\S+ has changed since it was saved; .*`), ``},
	{regexp.MustCompile(`Warning: .snapshot restore. will refuse .*\n`), ``},
	{regexp.MustCompile(`EOF: the input ends before .*`), `EOF`},
	{regexp.MustCompile(`Error: invalid txn request: .*: unknown flag: .*`), `Usage:`}, // etcdctl prints the usage first
	{regexp.MustCompile(`--mark-compacted required.*`), `<--mark-compacted required>`},
	{regexp.MustCompile(`not empty or could not be read.*`), `<not empty>`},
}

// masked returns a result without the parts that differ inherently or on purpose.
func (s *session) masked(st step, r result) result {
	r.stdout, r.stderr = maskTimes(s.mask(r.stdout)), maskTimes(s.mask(r.stderr))
	r.stdout = upkeepVersion.ReplaceAllString(r.stdout, "")
	for _, p := range rewordings {
		r.stderr = p.either.ReplaceAllString(r.stderr, p.as)
	}
	if st.usage {
		r.stderr = firstLine(r.stderr)
	}
	if st.queue {
		r.stdout = maskQueue(r.stdout)
	}
	if st.versions {
		r.stdout = clusterVersion.ReplaceAllString(r.stdout, "cluster version <n>")
	}
	if st.unordered {
		r.stdout = unordered(r.stdout)
	}
	return r
}

func (r result) String() string {
	return fmt.Sprintf("exit %d\nstdout: %q\nstderr: %q", r.code, r.stdout, r.stderr)
}

func report(t *testing.T, st step, what string, theirs, ours result) {
	t.Helper()
	if theirs != ours {
		t.Errorf("%s  (stdin %q, env %q)\n--- etcd's tool on etcd: %s\n--- %s: %s", st.args, st.stdin, st.env, theirs, what, ours)
	}
}

// starter starts a new cluster and returns the function that stops it.
type starter func(t *testing.T, at addresses) (stop func())

// compareHistories runs a script on a new etcd server and on a new Upkeep server. It compares the output with a
// recording of the output of etcdctl on etcd (recording_test.go).
//
// Normally, each server runs the script once. etcdctl runs one out of sixteen lines, which shows that the recording is
// still correct, and that Upkeep also works with the real etcdctl. upkeepctl runs the others. On the second server,
// etcdctl runs different lines than on the first, so upkeepctl runs every line at least once. In the full run, each
// tool runs every line. With -short, only upkeepctl and Upkeep run.
func compareHistories(t *testing.T, script []step) {
	t.Helper()
	at := freeAddresses(t, 1)
	compared.note(onEtcd, "etcdctl", script)
	compared.note(onUpkeep, "etcdctl", script)
	only := func(program string) func(int) string { return func(int) string { return program } }
	if rewriting() {
		record(t, "etcdctl", script, play(t, at, startEtcd, only(proc.Peer(t, "etcdctl")), script))
	}
	theirs := recall(t, "etcdctl", script)
	compare := func(what string, start starter, tool func(line int) string, masked func(result) result) {
		for i, ours := range play(t, at, start, tool, script) {
			report(t, script[i], what+", "+filepath.Base(tool(i)), masked(theirs[i]), masked(ours))
		}
	}
	if testing.Short() {
		compare("on Upkeep", startUpkeep, only(upkeepctl), maskServer)
		return
	}
	etcdctl := proc.Peer(t, "etcdctl")
	same := func(r result) result { return r }
	if longrun.Asked(t) {
		compare("on etcd", startEtcd, only(etcdctl), same)
		compare("on etcd", startEtcd, only(upkeepctl), same)
		compare("on Upkeep", startUpkeep, only(etcdctl), maskServer)
		return
	}
	compare("on etcd", startEtcd, sampling(etcdctl, 0), same)
	compare("on Upkeep", startUpkeep, sampling(etcdctl, etcdctlEvery/2), maskServer)
}

// etcdctl runs every 16th line of a script, and upkeepctl runs the others.
const etcdctlEvery = 16

func sampling(etcdctl string, first int) func(line int) string {
	return func(line int) string {
		if line%etcdctlEvery == first {
			return etcdctl
		}
		return upkeepctl
	}
}

// play runs a script on a new server. programFor returns the program for each line.
func play(t *testing.T, at addresses, start starter, programFor func(line int) string, script []step) []result {
	t.Helper()
	stop := start(t, at)
	defer stop()
	s := newSession(t, "", "ETCDCTL_ENDPOINTS="+at.endpoints())
	s.server = at.client[0]
	results := make([]result, len(script))
	for i, st := range script {
		s.program = programFor(i)
		results[i] = s.run(st)
	}
	// The results are masked only now, because all IDs in the output must be known.
	for i, st := range script {
		results[i] = s.masked(st, results[i])
	}
	return results
}

// compareReadsOfServers runs each step with etcdctl on Upkeep, and compares the output with that on etcd.
func compareReadsOfServers(t *testing.T, etcdctl *session, onEtcd []result, steps []step) {
	t.Helper()
	for i, st := range steps {
		a, b := maskElection(maskServer(onEtcd[i])), result{}
		for range attempts {
			if b = maskElection(maskServer(etcdctl.masked(st, etcdctl.run(st)))); a == b {
				break
			}
		}
		report(t, st, "etcdctl on Upkeep", a, b)
	}
}

// attempts is the number of times that a read is compared before it counts as different.
const attempts = 6

// compareReads runs each step with both tools, one after the other, and returns the results of etcd's tool. A step must
// not change anything.
//
// A difference may have another cause: the answer changes on its own, such as the size of a file that is being written,
// or it did not arrive within the short timeout of the step. Both tools are therefore run again before the test fails.
func compareReads(t *testing.T, theirs, ours *session, steps []step) []result {
	t.Helper()
	results := make([]result, 0, len(steps))
	compared.note(onEtcd, filepath.Base(theirs.program), steps)
	for _, st := range steps {
		var a, b result
		for range attempts {
			a, b = theirs.masked(st, theirs.run(st)), ours.masked(st, ours.run(st))
			if a == b {
				break
			}
		}
		report(t, st, "upkeepctl", a, b)
		results = append(results, a)
	}
	return results
}
