package printer

import (
	"fmt"

	"github.com/upkeep-kv/upkeep/internal/bytesize"
	"github.com/upkeep-kv/upkeep/mvcc/times"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

// Key prints the history of a key. If compactAt is not 0, it shows the effect of a compaction at that
// revision. isPrefix is set if the key has no history, but longer keys have one.
func (p *Inspect) Key(key string, r *inspectpb.KeyResponse, compactAt int64, isPrefix bool) error {
	if done, err := p.asJSON(r); done {
		return err
	}
	name := bytesText([]byte(key), int64(len(key)))
	if len(r.Changes) == 0 {
		p.line("The key %s has no history.%s", name, compactedText(r.Revisions))
		if isPrefix {
			p.line("Other keys begin with it; add --prefix to list the revisions that have changed them.")
		}
		return nil
	}
	columns := []column{
		{name: "REVISION", right: true}, {name: "VERSION", right: true}, {name: "CREATED AT", right: true}, {name: "LEASE"},
		{name: "SIZE", right: true}, {name: "VALUE", elastic: true}, {name: "REMOVED AT"}, {name: "TIME"},
	}
	if compactAt > 0 {
		columns[len(columns)-2].name = fmt.Sprintf("COMPACTION AT %d", compactAt)
	}
	var rows [][]string
	kept := 0
	for _, c := range r.Changes {
		fate := removedText(c.RemovedBy)
		if compactAt > 0 {
			fate = "removes it"
			if c.RemovedBy == 0 || c.RemovedBy > compactAt {
				fate = "keeps it"
				kept++
			}
		}
		rows = append(rows, append(changeCells(c), fate, writtenText(c.WrittenFrom, c.WrittenTo)))
	}
	if err := p.table(columns, rows); err != nil {
		return err
	}
	if r.More {
		p.line("There are older changes; use --limit to see more.")
	}
	if compactAt > 0 {
		p.line("A compaction at revision %d would keep %d of %d changes.%s", compactAt, kept, len(r.Changes), compactedText(r.Revisions))
		return nil
	}
	p.line("A compaction at or above the revision in REMOVED AT removes the change. The store is at revision %d.%s",
		r.Revisions.GetCurrent(), compactedText(r.Revisions))
	return nil
}

// changeCells returns the cells for revision, version, created at, lease, size and value.
func changeCells(c *inspectpb.Change) []string {
	revision := fmt.Sprint(c.Revision)
	if c.Sub > 0 {
		revision += fmt.Sprintf("/%d", c.Sub)
	}
	if c.Deletion {
		return []string{revision, "-", "-", "-", "-", "(deleted)"}
	}
	lease, value := "-", "(empty)"
	if c.Lease != 0 {
		lease = fmt.Sprintf("%x", uint64(c.Lease))
	}
	if c.ValueBytes > 0 {
		value = bytesText(c.Value, c.ValueBytes)
	}
	size := bytesize.Text(c.ValueBytes)
	return []string{revision, fmt.Sprint(c.Version), fmt.Sprint(c.CreateRevision), lease, size, value}
}

// writtenText returns the seconds in which a revision may have been written, as diff and undo accept them.
func writtenText(from, to int64) string {
	switch from {
	case 0:
		return "unknown"
	case to:
		return times.Text(from)
	}
	return times.Text(from) + ".." + times.Text(to)
}

func removedText(removedBy int64) string {
	if removedBy == 0 {
		return "never"
	}
	return fmt.Sprint(removedBy)
}

// compactedText returns a sentence about the last compaction.
func compactedText(r *inspectpb.Revisions) string {
	if r.GetCompacted() <= 0 {
		return " The store has never been compacted."
	}
	return fmt.Sprintf(" The store was last compacted at revision %d.", r.Compacted)
}
