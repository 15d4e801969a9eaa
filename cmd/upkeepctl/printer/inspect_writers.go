package printer

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/upkeep-kv/upkeep/internal/bytesize"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// Writers prints how much each client writes.
func (p *Inspect) Writers(r *inspectpb.WritersResponse) error {
	if done, err := p.asJSON(r); done {
		return err
	}
	users := slices.ContainsFunc(r.Writers, func(w *schedulepb.Writer) bool { return w.User != "" })
	columns := []column{{name: "CLIENT"}}
	if users {
		columns = append(columns, column{name: "USER", elastic: true})
	}
	columns = append(columns, column{name: "THROUGH"}, column{name: "PREFIX", elastic: true}, column{name: "WRITES/S", right: true},
		column{name: "BYTES/S", right: true}, column{name: "WRITES", right: true}, column{name: "BYTES", right: true})
	var rows [][]string
	for _, w := range r.Writers {
		cells := []string{w.Client}
		if users {
			cells = append(cells, cmp.Or(w.User, "-"))
		}
		rows = append(rows, append(cells, w.Member, writtenPrefix(w), rate(w.WritesPerSecond),
			bytesize.Text(int64(w.BytesPerSecond)), humanize.Comma(w.Writes), bytesize.Text(w.Bytes)))
	}
	if len(rows) == 0 {
		p.line("No client has written in the last hour.")
	} else if err := p.table(columns, rows); err != nil {
		return err
	} else {
		p.line("WRITES and BYTES are those of the last hour.%s", leftOut(int64(len(rows)), r.Total, "that wrote the most"))
	}
	if len(r.Missing) > 0 {
		p.line("The clients of %s are missing, because there was no answer.", strings.Join(r.Missing, ", "))
	}
	return nil
}

func writtenPrefix(w *schedulepb.Writer) string {
	if len(w.Prefix) == 0 {
		return "(others)"
	}
	return bytesText(w.Prefix, int64(len(w.Prefix)))
}

func rate(perSecond float64) string {
	if perSecond >= 10 {
		return humanize.Comma(int64(perSecond + 0.5))
	}
	return fmt.Sprintf("%.1f", perSecond)
}
