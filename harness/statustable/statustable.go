// Package statustable formats the output of the command "status", for clusters of processes, virtual clusters and labs.
package statustable

import (
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// Format aligns rows whose cells are separated by tabs. The result does not end with a newline.
func Format(rows []string) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, strings.Join(rows, "\n"))
	_ = table.Flush() // cannot fail: it writes to memory
	lines := strings.Split(strings.TrimSuffix(text.String(), "\n"), "\n")
	for i, line := range lines {
		lines[i] = strings.TrimRight(line, " ")
	}
	return strings.Join(lines, "\n")
}

// Figures returns the cells for a member's revision, the size of its database, and the part of it that is in use.
func Figures(m verbs.MemberStatus, size func(bytes uint64) string) string {
	if m.Role == "" {
		return "-\t-\t-"
	}
	return fmt.Sprintf("%d\t%s\t%s", m.Revision, size(uint64(m.DBSize)), size(uint64(m.DBSizeInUse)))
}

// Port returns the port of a URL that has no path.
func Port(url string) string { return url[strings.LastIndexByte(url, ':')+1:] }

// Role returns the value of verbs.MemberStatus.Role for a member that has answered. leader is 0 if it knows of no leader.
func Role(id, leader uint64, learner bool) string {
	switch {
	case learner:
		return "learner"
	case leader == 0:
		return "no leader"
	case leader == id:
		return "leader"
	}
	return "follower"
}
