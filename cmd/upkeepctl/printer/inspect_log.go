package printer

import (
	"fmt"

	"github.com/upkeep-kv/upkeep/internal/bytesize"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/server/state/inspect"
)

// Log prints entries of the log, the log's files, and how many entries a restart would replay.
func (p *Inspect) Log(r *inspectpb.LogResponse) error {
	if done, err := p.asJSON(r); done {
		return err
	}
	if len(r.Entries) > 0 {
		if err := p.entries(r); err != nil {
			return err
		}
		fmt.Fprintln(p.out)
	}
	var rows [][]string
	for _, f := range r.Files {
		row := []string{f.Name, f.Kind, bytesize.Text(f.Bytes), fmt.Sprintf("from entry %d on", f.Index)}
		if f.Kind == "snapshot" {
			row[3] = fmt.Sprintf("at entry %d of term %d", f.Index, f.Term)
		}
		rows = append(rows, row)
	}
	if err := p.table([]column{{name: "FILE", elastic: true}, {name: "KIND"}, {name: "SIZE", right: true}, {name: "COVERS"}}, rows); err != nil {
		return err
	}
	fmt.Fprintln(p.out)
	p.line("The log of %s has entries %d to %d. Entries up to %d are committed, and up to %d applied.%s", inspect.MemberText(r.Member.GetMemberId(),
		r.Member.GetName()), r.FirstIndex, r.LastIndex, r.Committed, r.Applied, revisionText(r.Revisions))
	if r.Committed > r.Durable {
		p.line("The database file includes all entries up to %d, so a restart would replay %s.", r.Durable,
			several(int64(r.Committed-r.Durable), "entry", "entries"))
	} else {
		p.line("The database file includes all of them, so a restart would not replay any.")
	}
	if r.Damage != "" {
		p.line("The log is damaged: %s", r.Damage)
	}
	return nil
}

func revisionText(r *inspectpb.Revisions) string {
	if r == nil {
		return ""
	}
	return fmt.Sprintf(" The store is at revision %d.", r.Current)
}

// entries prints a row for each command. The commands of one entry follow each other.
func (p *Inspect) entries(r *inspectpb.LogResponse) error {
	columns := []column{
		{name: "INDEX", right: true}, {name: "TERM", right: true}, {name: "KIND"}, {name: "REQUEST", elastic: true}, {name: "REVISION", right: true},
	}
	var rows [][]string
	for _, e := range r.Entries {
		place := []string{fmt.Sprint(e.Index), fmt.Sprint(e.Term)}
		if len(e.Commands) == 0 {
			text := "unknown to this version of Upkeep"
			if e.Kind == "empty" {
				text = "start of a new leader's term"
			}
			rows = append(rows, append(place, e.Kind, text, "-"))
		}
		for i, c := range e.Commands {
			if i > 0 {
				place = []string{"", ""}
			}
			rows = append(rows, append(place[:2:2], c.Kind, c.Text, revisionCell(r, e, c)))
		}
	}
	return p.table(columns, rows)
}

// revisionCell returns the revision that a command created, or why there is none.
func revisionCell(r *inspectpb.LogResponse, e *inspectpb.LogEntry, c *inspectpb.LogCommand) string {
	switch {
	case c.Revision > 0:
		return fmt.Sprint(c.Revision)
	case e.Index > r.Committed:
		return "not committed"
	case e.Index > r.Applied:
		return "not applied"
	case c.Known, e.Kind == "membership":
		return "-"
	}
	return "?"
}
