package printer

import (
	"fmt"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/upkeep-kv/upkeep/internal/bytesize"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

// File prints how the pages of a database file are used.
func (p *Inspect) File(r *inspectpb.FileResponse) error {
	if done, err := p.asJSON(r); done {
		return err
	}
	columns := []column{
		{name: "BUCKET"}, {name: "KEYS", right: true}, {name: "BRANCH", right: true}, {name: "LEAF", right: true},
		{name: "OVERFLOW", right: true}, {name: "SIZE", right: true}, {name: "FILL", right: true},
		{name: "HOLDS", elastic: true},
	}
	var rows [][]string
	for _, b := range r.Buckets {
		fill := "-"
		if b.AllocatedBytes > 0 {
			fill = percent(b.UsedBytes, b.AllocatedBytes)
		}
		rows = append(rows, []string{
			bytesText([]byte(b.Name), int64(len(b.Name))), humanize.Comma(b.Keys),
			humanize.Comma(b.Branch), humanize.Comma(b.Leaf), humanize.Comma(b.Overflow),
			bytesize.Text(b.AllocatedBytes), fill, b.Holds,
		})
	}
	if err := p.table(columns, rows); err != nil {
		return err
	}
	p.line("%s is %s large and has %s pages of %s.",
		r.Path, bytesize.Text(r.FileBytes), humanize.Comma(r.Pages), bytesize.Text(int64(r.PageSize)))
	p.line("%s are in use. %s (%s) are free, and a defragmentation would release them.",
		bytesize.Text(r.InUseBytes), bytesize.Text(r.Free*int64(r.PageSize)), percent(r.Free, r.Pages))
	if r.Account != nil {
		p.line("The file has %s.", accountText(r.Account))
	}
	if r.Pending > 0 {
		p.line("%s more will be free once no reader needs them.", bytesize.Text(r.Pending*int64(r.PageSize)))
	}
	if r.QuotaBytes > 0 {
		p.line("The file has reached %[2]s of its quota of %[1]s.",
			bytesize.Text(r.QuotaBytes), percent(r.FileBytes, r.QuotaBytes))
	}
	return nil
}

func percent(part, whole int64) string {
	if whole <= 0 {
		return "0 %"
	}
	return fmt.Sprintf("%.0f %%", 100*float64(part)/float64(whole))
}

// Page prints the contents of a page.
func (p *Inspect) Page(r *inspectpb.PageResponse) error {
	if done, err := p.asJSON(r); done {
		return err
	}
	var path []string
	for _, id := range r.Path {
		path = append(path, fmt.Sprint(id))
	}
	of := "bucket " + r.Bucket
	if r.Bucket == "" {
		of = "the list of buckets"
	}
	switch r.Kind {
	case "meta":
		p.line("Page %d is a meta page, which is read first when the database is opened.", r.Page)
	case "freelist":
		p.line("Page %d contains the list of free pages.", r.Page)
	case "free":
		p.line("Page %d is free, or will be once no reader needs it.", r.Page)
	case "overflow":
		p.line("Page %d continues page %s, a leaf page of %s.", r.Page, path[len(path)-1], of)
	default:
		p.line("Page %d is a %s page of %s, %s full. The path from the root is %s.", r.Page, r.Kind, of,
			percent(r.UsedBytes, (r.Overflow+1)*r.PageSize), strings.Join(path, " > "))
		if r.Overflow > 0 {
			p.line("It continues on %d overflow pages.", r.Overflow)
		}
	}
	if len(r.Elements) == 0 {
		return nil
	}
	columns := []column{{name: "KEY", elastic: true}}
	switch r.Kind {
	case "meta":
		columns[0].name = "CONTENTS"
	case "branch":
		columns = append(columns, column{name: "PAGE", right: true})
	case "leaf":
		columns = append(columns, column{name: "SIZE", right: true})
	}
	var rows [][]string
	for _, e := range r.Elements {
		row := []string{e.Text, fmt.Sprint(e.Child)}
		if r.Kind == "leaf" {
			row[1] = bytesize.Text(e.KeyBytes + e.ValueBytes)
		}
		rows = append(rows, row[:len(columns)])
	}
	if err := p.table(columns, rows); err != nil {
		return err
	}
	if int64(len(r.Elements)) < r.Count {
		p.line("These are %d of %d keys; use --skip and --limit to see others.", len(r.Elements), r.Count)
	}
	return nil
}
