package libraries

import (
	"regexp"
	"strings"
	"testing"
)

// steps writes some history, and defines the steps of the jobs.
const steps = `export ETCDCTL_DIAL_TIMEOUT=1m
for value in 1 2 3; do etcdctl put k $value; done
members=$(echo $ETCDCTL_ENDPOINTS | tr , ' ')
compact() { etcdctl compact "$(etcdctl get k -w fields | sed -n 's/^"Revision" : //p')"; }
defrag() { for member; do ETCDCTL_ENDPOINTS=$member etcdctl defrag || return; done; }
disarm() { etcdctl alarm disarm; }
`

var jobs = []struct{ name, script, mistake string }{
	{"complete", "compact; defrag $members; disarm", correct},
	{"only in need", `[ -n "$(etcdctl alarm list)" ] || exit 0; compact; etcdctl defrag --cluster; disarm`, correct},
	{"only while healthy", "etcdctl endpoint health; compact; defrag $members", correct},
	{"only disarms", "disarm", "disarmed without a compaction"},
	{"never disarms", "etcdctl alarm list; compact; defrag $members", "was not disarmed"},
	{"compacts nothing", "etcdctl compact 1; defrag $members; disarm", "freed nothing"},
	{"wrong order", "defrag $members; compact; disarm", "defragmentation of m1, m2, m3"},
	{"one member", "compact; defrag ${members%% *}; disarm", "defragmentation of m2, m3"},
	{"never defragments", "compact; disarm", "defragmentation of m1, m2, m3"},
	{"hides errors", "compact; defrag $members || true", "the defragmentation failed"},
}

var accusation = regexp.MustCompile(`(?m)^(BROKEN|advice)`)

func TestJobs(t *testing.T) {
	for _, job := range jobs {
		t.Run(job.name, func(t *testing.T) {
			t.Parallel()
			explore := strings.Fields("upkeep local --virtual --explore --like=etcd --base-port=0 --runs=30 -- sh -ec")
			report, err := run(t, ".", append(explore, steps+job.script)...)
			t.Log(report)
			bad, named := job.mistake != correct, strings.Contains(unwrapped(report), job.mistake)
			if (err != nil) != bad || accusation.MatchString(report) != bad || !named {
				t.Errorf("%v; want the mistake %q", err, job.mistake)
			}
		})
	}
}
