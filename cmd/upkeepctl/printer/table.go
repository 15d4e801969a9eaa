package printer

import (
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// tablePrinter draws tables. Only some responses have a table format.
type tablePrinter struct {
	out io.Writer
	// width is the width of the terminal in columns, or 0 without a terminal. A wider table is drawn with one line per
	// field. Without a terminal, the format never depends on the width, so that scripts can rely on it.
	width int
}

// cellsOf returns the names of the columns, separated by |, and the rows. header is empty if the response is not a table.
func cellsOf(response any) (header string, rows [][]string) {
	switch r := response.(type) {
	case *clientv3.MemberListResponse:
		header = "ID|STATUS|NAME|PEER ADDRS|CLIENT ADDRS|IS LEARNER"
		for _, m := range r.Members {
			rows = append(rows, memberRow(m))
		}
	case Healths:
		header = "ENDPOINT|HEALTH|TOOK|ERROR"
		for _, h := range r {
			rows = append(rows, []string{h.Endpoint, fmt.Sprint(h.Health), h.Took, h.Error})
		}
	case Statuses:
		header = "ENDPOINT|ID|VERSION|STORAGE VERSION|DB SIZE|IN USE|PERCENTAGE NOT IN USE|QUOTA|IS LEADER|" +
			"IS LEARNER|RAFT TERM|RAFT INDEX|RAFT APPLIED INDEX|ERRORS|DOWNGRADE TARGET VERSION|DOWNGRADE ENABLED"
		for _, s := range r {
			rows = append(rows, statusRow(s))
		}
	case EndpointHashes:
		header = "ENDPOINT|HASH|HASH REVISION"
		for _, h := range r {
			rows = append(rows, endpointHashRow(h))
		}
	case SnapshotStatus:
		header = "HASH|REVISION|TOTAL KEYS|TOTAL SIZE|VERSION"
		rows = [][]string{snapshotRow(r)}
	case FileHash:
		header = "HASH|HASH REVISION|COMPACT REVISION"
		rows = [][]string{fileHashRow(r)}
	case BackupListing:
		header = backupHeader + "|BRANCH"
		for _, m := range r.Backups {
			rows = append(rows, append(backupRow(m), r.Branches[m.ID]))
		}
	case Backups:
		header = backupHeader
		for _, m := range r {
			rows = append(rows, backupRow(m))
		}
	}
	escapeCells(rows)
	return header, rows
}

func (p *tablePrinter) Print(response any) error {
	header, rows := cellsOf(response)
	if header == "" {
		return notSupported("table")
	}
	names := strings.Split(header, "|")
	drawn := drawTable(names, rows)
	if first, _, _ := strings.Cut(drawn, "\n"); p.width > 0 && utf8.RuneCountInString(first) > p.width && len(rows) > 0 {
		drawn = drawRecords(names, rows)
	}
	_, err := io.WriteString(p.out, drawn)
	return err
}

// drawRecords draws the rows below each other, with one line per field. Names are right-aligned and values
// left-aligned.
func drawRecords(names []string, rows [][]string) string {
	left, right := 0, 0
	for i, name := range names {
		left = max(left, utf8.RuneCountInString(name))
		for _, row := range rows {
			right = max(right, utf8.RuneCountInString(row[i]))
		}
	}
	var b strings.Builder
	rule := func(begin, middle, end string) {
		b.WriteString(begin + strings.Repeat("─", left+2) + middle + strings.Repeat("─", right+2) + end + "\n")
	}
	rule("┌", "┬", "┐")
	for i, row := range rows {
		if i > 0 {
			rule("├", "┼", "┤")
		}
		for j, value := range row {
			fmt.Fprintf(&b, "│ %*s │ %-*s │\n", left, names[j], right, value)
		}
	}
	rule("└", "┴", "┘")
	return b.String()
}

// drawTable draws a table with centered headers and right-aligned cells. A table without rows has no line below its
// header.
func drawTable(header []string, rows [][]string) string {
	widths := make([]int, len(header))
	for _, row := range append([][]string{header}, rows...) {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	var b strings.Builder
	rule := func(left, middle, right string) {
		lines := make([]string, len(widths))
		for i, width := range widths {
			lines[i] = strings.Repeat("─", width+2)
		}
		b.WriteString(left + strings.Join(lines, middle) + right + "\n")
	}
	line := func(cells []string, leftPad func(room int) int) {
		for i, cell := range cells {
			room := widths[i] - utf8.RuneCountInString(cell)
			left := leftPad(room)
			b.WriteString("│ " + strings.Repeat(" ", left) + cell + strings.Repeat(" ", room-left) + " ")
		}
		b.WriteString("│\n")
	}
	rule("┌", "┬", "┐")
	line(header, func(room int) int { return room / 2 })
	if len(rows) > 0 {
		rule("├", "┼", "┤")
	}
	for _, row := range rows {
		line(row, func(room int) int { return room })
	}
	rule("└", "┴", "┘")
	return b.String()
}
