package localcluster

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/dustin/go-humanize"

	"github.com/upkeep-kv/upkeep/harness/control"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// TestStatusFitsATerminal checks that no line is longer than 80 columns. Most terminals break longer lines in the
// middle of a word.
func TestStatusFitsATerminal(t *testing.T) {
	o := Plan{Members: 3, BasePort: DefaultPort}
	var members []control.Member
	var status []verbs.MemberStatus
	for i, s := range o.Specs() {
		row := verbs.MemberStatus{Number: s.Number, Name: s.Name, State: "paused", ClientURL: s.ClientURL(), PeerURL: s.PeerURL()}
		if i < 2 {
			row.State, row.Role, row.Alarms = "serving", []string{"follower", "leader"}[i], []string{"NOSPACE"}
			row.Revision, row.DBSize, row.DBSizeInUse = 12345678, 123e6, 12e6
		}
		members, status = append(members, control.Member{Number: s.Number, PID: 12345}), append(status, row)
	}
	table := statusTable(members, status, humanize.Bytes)
	if !strings.Contains(table, "2389,2390  leader    12345678  123 MB   12 MB   NOSPACE\n") {
		t.Errorf("the leader's line is not in\n%s", table)
	}
	for line := range strings.Lines(table) {
		if line = strings.TrimSuffix(line, "\n"); utf8.RuneCountInString(line) > 80 {
			t.Errorf("wider than 80 columns: %s", line)
		}
	}
}
