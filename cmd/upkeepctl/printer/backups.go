package printer

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/upkeep-kv/upkeep/internal/printable"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// Backups are the manifests in a repository, oldest first. In JSON they look like the manifest files.
type Backups []*backup.Manifest

// BackupListing is the list of a repository, with the name of each backup's branch by the ID of the backup.
type BackupListing struct {
	Backups  Backups
	Branches map[string]string
}

// Print prints the backups. If there are several branches, it describes them in notes. Only a table also gets a column
// for them, because scripts read the other formats.
func (l BackupListing) Print(p Printer, notes io.Writer) error {
	branches := l.describeBranches()
	if len(branches) < 2 {
		return p.Print(l.Backups)
	}
	var response any = l.Backups
	if _, isTable := p.(*tablePrinter); isTable {
		response = l
	}
	if err := p.Print(response); err != nil {
		return err
	}
	for _, line := range branches {
		fmt.Fprintln(notes, printable.Line(line))
	}
	return nil
}

// describeBranches returns a line for each branch. The backups of a branch follow each other.
func (l BackupListing) describeBranches() (lines []string) {
	count, bytes := 0, int64(0)
	for n, m := range l.Backups {
		count, bytes = count+1, bytes+m.Object.SizeBytes
		if name := l.Branches[m.ID]; n == len(l.Backups)-1 || name != l.Branches[l.Backups[n+1].ID] {
			lines = append(lines, fmt.Sprintf("Branch %s: %s, %s, cluster %v, last backup by %s at %s", name,
				english.Plural(count, "backup", ""), humanize.IBytes(uint64(bytes)), m.ClusterID,
				cmp.Or(m.MemberName, m.MemberID.String()), m.TakenAt.UTC().Format(time.RFC3339)))
			count, bytes = 0, 0
		}
	}
	return lines
}

// outlookText continues the line about backups in the status. detail is a backup.Outlook in JSON, or empty.
func outlookText(detail string) string {
	var o backup.Outlook
	if json.Unmarshal([]byte(detail), &o) != nil || o.From.IsZero() {
		return ""
	}
	text := "; a restore reaches back to " + at(o.From.UnixNano())
	if o.Gaps > 0 {
		text += fmt.Sprintf(", but compactions have left %s before %s",
			english.Plural(o.Gaps, "gap", ""), at(o.GaplessFrom.UnixNano()))
	} else {
		text += ", without gaps"
	}
	if o.OtherBytes > 0 {
		text += "; other branches take " + humanize.IBytes(uint64(o.OtherBytes))
	}
	return text
}

const backupHeader = "TAKEN AT|KIND|ID|REVISIONS|SIZE|MEMBER|VERIFIED"

func backupRow(m *backup.Manifest) []string {
	verified := "no"
	switch v := m.Verification; {
	case m.Bad():
		verified = "BAD: " + v.Error
	case m.Good():
		verified = v.Method + " " + v.At.UTC().Format(time.RFC3339)
	}
	return []string{
		m.TakenAt.UTC().Format(time.RFC3339), string(m.Kind), m.ID,
		fmt.Sprintf("%d to %d", m.FirstRevision(), m.ToRevision),
		humanize.IBytes(uint64(m.Object.SizeBytes)), cmp.Or(m.MemberName, m.MemberID.String()), verified,
	}
}

func (p *fieldsPrinter) backup(m *backup.Manifest) {
	p.text("ID", m.ID)
	p.text("Kind", string(m.Kind))
	p.text("Parent", m.Parent)
	p.raw("FromRevision", m.FromRevision)
	p.raw("ToRevision", m.ToRevision)
	p.raw("CompactRevision", m.CompactRevision)
	p.text("TakenAt", m.TakenAt.UTC().Format(time.RFC3339Nano))
	p.raw("SizeBytes", m.Object.SizeBytes)
	p.raw("Hash", m.Hash.Hash)
	p.raw("Verified", m.Good())
	fmt.Fprintln(p.out)
}
