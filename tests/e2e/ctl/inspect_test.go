package ctl

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// leaseOfInspected is a fixed lease ID, because the size of a record depends on the ID.
const leaseOfInspected int64 = 0x1234567890abcdef

// inspected lists the writes to each inspected member.
var inspected = []string{
	`put k v1`, `put k v2`, `del k`, `put k v3`, `put other x`, `put --lease=1234567890abcdef leased 'with a lease'`,
	`put /registry/pods/kube-system/dns 0123456789`, `put /registry/pods/default/web 0123456789`, `put /registry/pods/default/web 01234567890`,
	`put /registry/minions/n1 n`, `put /registry/services/specs/default/web s`, `put /registry/cilium.io/ciliumnodes/n1 c`,
	"put terminal \x1b[31mred", "put \x01key 1", `compaction 3 --physical`,
}

var (
	databasePath = regexp.MustCompile(`\S*/member/snap/db`)
	// writersOf matches the list of clients that `inspect usage` shows for a running member.
	writersOf = regexp.MustCompile(`(?s)\n\nCLIENT .*`)
	// timeCell matches the time of a revision, which the files of etcd do not have.
	timeCell  = regexp.MustCompile(`(?m)  (20\d\d-\S+Z|unknown)$`)
	ownMember = regexp.MustCompile(`"cluster_id":"?[1-9]\d*"?,"member_id":"?[1-9]\d*"?,"name":"m0"`)
)

// TestInspect runs the lines of a script on a running member, on its files after it has stopped, and on the files of
// etcd members that received the same writes. All outputs must be equal.
func TestInspect(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	type line struct{ input, answer string }
	var lines []line
	s := newSession(t, upkeepctl)
	dataDir := inspectedMember(t, proc.Build(t, "upkeep"), func(endpoint, dataDir string) {
		datadriven.RunTest(t, "testdata/inspect", func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd != "inspect" {
				d.Fatalf(t, "unknown command %q, expected inspect", d.Cmd)
			}
			answer := inspect(s, d.Input, "--endpoints="+endpoint)
			lines = append(lines, line{d.Input, answer})
			return answer
		})
		if out := inspect(s, "key k --timeout=1ms --data-dir="+dataDir); !strings.Contains(out, "is locked by process") {
			t.Errorf("inspecting the files of a running member: %s", out)
		}
	})
	dirs := map[string]string{"upkeep": dataDir}
	for _, program := range []string{"etcd-3.5", "etcd-3.6", "etcd"} {
		dirs[program] = inspectedMember(t, proc.Peer(t, program), func(string, string) {})
	}
	for program, dir := range dirs {
		if got := inspect(s, "key k --write-out=json", "--data-dir="+dir); !ownMember.MatchString(got) {
			t.Errorf("%s: the answer does not name the member to which the files belong: %s", program, got)
		}
		for _, l := range lines {
			if got := inspect(s, l.input, "--data-dir="+dir); got != l.answer {
				t.Errorf("%s, inspect %s:\n%s\nwant the same as for a running member:\n%s", program, l.input, got, l.answer)
			}
		}
	}
}

// inspectedMember starts a member, writes the test data, calls live, and stops the member.
func inspectedMember(t *testing.T, program string, live func(endpoint, dataDir string)) (dataDir string) {
	t.Helper()
	a := freeAddresses(t, 1)
	c := startCluster(t, program, a)
	defer c.Stop()
	endpoint, dataDir := a.client[0], c.Members[0].DataDir
	grant := fmt.Sprintf(`{"TTL": 1000, "ID": %d}`, leaseOfInspected)
	if code, text := proc.Post(t, "http://"+endpoint+"/v3/lease/grant", "application/json", grant); code != http.StatusOK {
		t.Fatal(code, text)
	}
	s := newSession(t, upkeepctl, "ETCDCTL_ENDPOINTS="+endpoint)
	for _, write := range inspected {
		s.run(step{args: write})
	}
	live(endpoint, dataDir)
	return dataDir
}

func inspect(s *session, line string, flags ...string) string {
	s.t.Helper()
	out := printed(s, strings.Join(append([]string{"inspect", line}, flags...), " "))
	out = timeCell.ReplaceAllString(out, "  <time>")
	return strings.TrimSpace(writersOf.ReplaceAllString(databasePath.ReplaceAllString(out, "<database>"), ""))
}

// printed returns the output of a command line, followed by its exit status if that is not 0.
func printed(s *session, line string) string {
	s.t.Helper()
	r := s.run(step{args: line})
	if r.code != 0 {
		return fmt.Sprintf("%s%sexit status %d", r.stdout, r.stderr, r.code)
	}
	return r.stdout + r.stderr
}

// TestInspectAsksLeader: if there are several endpoints, the answer comes from the leader, whatever their order.
func TestInspectAsksLeader(t *testing.T) {
	t.Parallel()
	at := freeAddresses(t, 3)
	defer startUpkeep(t, at)()
	s := newSession(t, upkeepctl)
	for i := range at.client {
		endpoints := " --dial-timeout=1m --endpoints=127.0.0.1:1," + strings.Join(append(at.client[i:len(at.client):len(at.client)], at.client[:i]...), ",")
		if out := printed(s, "inspect raft"+endpoints); strings.Contains(out, "Only the leader knows") || !strings.Contains(out, "of 3 voters") {
			t.Errorf("inspect raft%s:\n%s", endpoints, out)
		}
		if out := printed(s, "inspect leases"+endpoints); !strings.Contains(out, "It is the leader") {
			t.Errorf("inspect leases%s:\n%s", endpoints, out)
		}
	}
}
