package ctl

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestInspectLog checks that the log of a stopped member, of Upkeep or of etcd, shows the same requests as that of a running
// Upkeep member, and that only the running member names their revisions.
func TestInspectLog(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	s := newSession(t, upkeepctl)
	var want []string
	dirs := map[string]string{"upkeep": inspectedMember(t, proc.Build(t, "upkeep"), func(endpoint, _ string) {
		want = loggedWrites(s, "--endpoints="+endpoint)
	})}
	for _, program := range []string{"etcd-3.5", "etcd-3.6", "etcd"} {
		dirs[program] = inspectedMember(t, proc.Peer(t, program), func(string, string) {})
	}
	if !slices.Contains(want, "4 delete k") || !slices.Contains(want, `15 put "\x01key" (1 byte)`) {
		t.Errorf("unexpected writes in the log of a running member: %s", strings.Join(want, "\n"))
	}
	for i, write := range want {
		_, text, _ := strings.Cut(write, " ")
		want[i] = "0 " + text
	}
	for program, dir := range dirs {
		if got := loggedWrites(s, "--data-dir="+dir); !slices.Equal(got, want) {
			t.Errorf("%s:\n%s\nwant the same requests as for a running member:\n%s", program, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
}

// loggedWrites returns the puts and deletes in a log, each with its revision.
func loggedWrites(s *session, from string) (writes []string) {
	s.t.Helper()
	var log inspectpb.LogResponse
	out := printed(s, `inspect log -w json --limit 1000 `+from)
	if err := protojson.Unmarshal([]byte(out), &log); err != nil {
		s.t.Fatalf("%v: %s", err, out)
	}
	for _, e := range log.Entries {
		for _, c := range e.Commands {
			if c.Kind == "Put" || c.Kind == "DeleteRange" {
				writes = append(writes, fmt.Sprintf("%d %s", c.Revision, c.Text))
			}
		}
	}
	return writes
}
