package printer

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/internal/tty"
	"github.com/upkeep-kv/upkeep/server/state/inspect"
)

// Inspect prints the responses of the service upkeep.inspect.v1.Inspect, as tables or as one line of JSON each.
type Inspect struct {
	out io.Writer
	// terminal is out without the escaping, for the control sequences of Frame.
	terminal io.Writer
	json     bool
	// width is the width of the terminal in columns. It is 0 without a terminal; lines are then not folded or cut.
	width int
	// framed is set once Frame has drawn to the terminal.
	framed bool
	// connection has the flags for the commands in hints. Keys and values stay as they are. It is a pointer,
	// because callers may compare an Inspect.
	connection *cmdline.Connection
}

// NewInspect returns a printer for a format: json, simple or table. The last two are the same.
func NewInspect(format string, out io.Writer) (*Inspect, error) {
	switch format {
	case "simple", "table", "json":
		return &Inspect{
			out: textOutput(format, out), terminal: out, json: format == "json", width: tty.Columns(out),
			connection: new(cmdline.Connection),
		}, nil
	}
	return nil, notSupported(format)
}

// Repeat adds the flags of a connection to the commands in all later hints.
func (p *Inspect) Repeat(c cmdline.Connection) { p.connection = &c }

// asJSON prints a message as one line if the format is JSON, and reports whether it is.
func (p *Inspect) asJSON(message proto.Message) (bool, error) {
	if !p.json {
		return false, nil
	}
	return true, writeJSON(p.out, message, protojson.MarshalOptions{UseProtoNames: true, EmitUnpopulated: true})
}

// writeJSON writes a message as one line of JSON.
func writeJSON(out io.Writer, message proto.Message, options protojson.MarshalOptions) error {
	data, err := options.Marshal(message)
	if err != nil {
		return err
	}
	var line bytes.Buffer // the message without the spaces that protojson inserts at random
	if err := json.Compact(&line, data); err != nil {
		return err
	}
	line.WriteByte('\n')
	_, err = out.Write(line.Bytes())
	return err
}

// line prints a sentence, folded to the width of the terminal.
func (p *Inspect) line(format string, args ...any) { p.beside("", fmt.Sprintf(format, args...)) }

// beside prints text next to head, folded to the width of the terminal.
func (p *Inspect) beside(head, text string) {
	fmt.Fprint(p.out, head)
	indent := utf8.RuneCountInString(head)
	column := indent
	for i, word := range strings.Fields(text) {
		length := utf8.RuneCountInString(word)
		switch {
		case i == 0:
		case p.width > 0 && column+1+length > p.width:
			fmt.Fprint(p.out, "\n"+strings.Repeat(" ", indent))
			column = indent
		default:
			fmt.Fprint(p.out, " ")
			column++
		}
		fmt.Fprint(p.out, word)
		column += length
	}
	fmt.Fprintln(p.out)
}

// column describes a column of a table.
type column struct {
	name string
	// right is set for numbers, which are aligned to the right.
	right bool
	// elastic is set if the text in the column may be cut when the terminal is too narrow.
	elastic bool
}

const (
	columnGap = 2
	// minElastic is the minimum width of a column that can be shortened. If the table is still too wide with this
	// width, it is drawn with one line per cell.
	minElastic = 12
)

// table prints rows below the names of their columns. If the terminal is too narrow, it cuts elastic columns. If that
// is not enough, it prints each row with one line per cell.
func (p *Inspect) table(columns []column, rows [][]string) error {
	escapeCells(rows)
	widths := make([]int, len(columns))
	names := make([]string, len(columns))
	for i, c := range columns {
		names[i] = c.name
		widths[i] = utf8.RuneCountInString(c.name)
		for _, row := range rows {
			widths[i] = max(widths[i], utf8.RuneCountInString(row[i]))
		}
	}
	if !fit(columns, widths, p.width) {
		for _, row := range rows {
			for i := range row {
				row[i] = cut(row[i], max(minElastic, p.width-len(" │ ")*2-longest(names)))
			}
		}
		_, err := io.WriteString(p.out, drawRecords(names, rows))
		return err
	}
	var b strings.Builder
	for _, row := range append([][]string{names}, rows...) {
		var line strings.Builder
		for i, cell := range row {
			cell = cut(cell, widths[i])
			room := strings.Repeat(" ", widths[i]-utf8.RuneCountInString(cell))
			if columns[i].right {
				line.WriteString(room + cell)
			} else {
				line.WriteString(cell + room)
			}
			line.WriteString(strings.Repeat(" ", columnGap))
		}
		b.WriteString(strings.TrimRight(line.String(), " ") + "\n")
	}
	_, err := io.WriteString(p.out, b.String())
	return err
}

// fit narrows the elastic columns, starting with the last, until the table fits into width. It reports whether the
// table fits.
func fit(columns []column, widths []int, width int) bool {
	sum := -columnGap
	for _, w := range widths {
		sum += w + columnGap
	}
	for i := len(columns) - 1; i >= 0 && width > 0 && sum > width; i-- {
		if columns[i].elastic && widths[i] > minElastic {
			less := min(sum-width, widths[i]-minElastic)
			widths[i] -= less
			sum -= less
		}
	}
	return width == 0 || sum <= width
}

func longest(texts []string) (n int) {
	for _, text := range texts {
		n = max(n, utf8.RuneCountInString(text))
	}
	return n
}

// cut shortens text to width characters. The last character is then "…".
func cut(text string, width int) string {
	if utf8.RuneCountInString(text) <= width {
		return text
	}
	return string([]rune(text)[:width-1]) + "…"
}

// maxText is the maximum number of bytes printed of a key or a value. JSON contains all bytes of the response.
const maxText = 256

func bytesText(b []byte, size int64) string { return inspect.Text(b, size, maxText) }
