package printer

import (
	"fmt"
	"slices"

	"github.com/dustin/go-humanize"

	"github.com/upkeep-kv/upkeep/internal/bytesize"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

// NoUsage prints the result for a prefix that matches nothing. isFile says that a file has the same name.
func (p *Inspect) NoUsage(r *inspectpb.UsageResponse, prefix []byte, isFile bool) error {
	if done, err := p.asJSON(r); done {
		return err
	}
	p.line("The prefix %s has no keys and no history.", bytesText(prefix, int64(len(prefix))))
	if isFile {
		p.line("To inspect the file or directory of this name, put --data-dir before it.")
	}
	return nil
}

// Usage prints the space that keys use, by prefix, and the clients that write the most, if they are given. The JSON
// output does not contain the writers.
func (p *Inspect) Usage(r *inspectpb.UsageResponse, writers ...*inspectpb.WritersResponse) error {
	if done, err := p.asJSON(r); done {
		return err
	}
	if r.Total.GetWrites() == 0 {
		p.line("The store has no keys and no history.")
		return nil
	}
	labels := slices.ContainsFunc(r.Groups, func(g *inspectpb.Usage) bool { return g.Label != "" })
	columns := []column{
		{name: "PREFIX", elastic: true}, {name: "KEYS", right: true}, {name: "LIVE", right: true}, {name: "HISTORY", right: true},
		{name: "CHANGES", right: true}, {name: "NEWEST", right: true},
	}
	if labels {
		columns = append(columns, column{name: "WHAT", elastic: true})
	}
	row := func(name string, u *inspectpb.Usage) []string {
		cells := []string{
			name, humanize.Comma(u.Keys), bytesize.Text(u.LiveBytes), bytesize.Text(u.HistoryBytes),
			humanize.Comma(u.Writes), humanize.Comma(u.ModRevision),
		}
		if labels {
			cells = append(cells, u.Label)
		}
		return cells
	}
	var rows [][]string
	folded := false
	for _, g := range r.Groups {
		name := "(all keys)"
		if len(g.Prefix) > 0 {
			name = bytesText(g.Prefix, int64(len(g.Prefix)))
		}
		if g.Folded {
			name += " *"
			folded = true
		}
		rows = append(rows, row(name, g))
	}
	if r.Rest.GetWrites() > 0 {
		rows = append(rows, row("(smaller ones)", r.Rest))
	}
	if len(rows) > 1 {
		rows = append(rows, row("(total)", r.Total))
	}
	if err := p.table(columns, rows); err != nil {
		return err
	}
	if folded {
		p.line("* This prefix has too many groups to list each one. The row is the total of the groups that are not listed.")
	}
	p.line("The store is at revision %d.%s A compaction at the current revision would free %s of history.",
		r.Revisions.GetCurrent(), compactedText(r.Revisions), bytesize.Text(r.Total.HistoryBytes))
	if len(writers) == 1 && len(writers[0].GetWriters()) > 0 {
		fmt.Fprintln(p.out)
		return p.Writers(writers[0])
	}
	return nil
}
