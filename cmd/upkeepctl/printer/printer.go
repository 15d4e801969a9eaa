package printer

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/upkeep-kv/upkeep/internal/printable"
	"github.com/upkeep-kv/upkeep/internal/tty"
)

// ErrUnsupported is returned if a format does not exist or cannot print a response.
var ErrUnsupported = errors.New("unsupported output format")

// Printer prints one response.
type Printer interface {
	Print(response any) error
}

// New returns the printer for a format. If hex is set, keys and values in the simple format and IDs in the fields
// format are printed in hexadecimal.
func New(format string, hex bool, out io.Writer) (Printer, error) {
	switch format {
	case "simple":
		w := &checkedWriter{Writer: out}
		return checkedPrinter{&simplePrinter{out: printable.Writer(w), data: w, hex: hex}, w}, nil
	case "json":
		return &jsonPrinter{out: out, hex: hex}, nil
	case "fields":
		w := &checkedWriter{Writer: out}
		return checkedPrinter{&fieldsPrinter{out: printable.Writer(w), hex: hex}, w}, nil
	case "table":
		return &tablePrinter{out: out, width: tty.Columns(out)}, nil
	case "protobuf":
		return &protobufPrinter{out: out}, nil
	}
	return nil, ErrUnsupported
}

// textOutput returns the writer for the formats of Upkeep's own commands. JSON has its own escapes.
func textOutput(format string, out io.Writer) io.Writer {
	if format == "json" {
		return out
	}
	return printable.Writer(out)
}

// escapeCells escapes the text in the rows of a table, before their widths are measured.
func escapeCells(rows [][]string) {
	for _, row := range rows {
		for i, cell := range row {
			row[i] = printable.Line(cell)
		}
	}
}

// checkedPrinter returns the errors of writing the output, for printers that ignore them. Otherwise, a command would
// succeed although a full disk has cut off its output.
type checkedPrinter struct {
	Printer
	out *checkedWriter
}

func (p checkedPrinter) Print(response any) error {
	return cmp.Or(p.Printer.Print(response), p.out.err)
}

// checkedWriter keeps the first error.
type checkedWriter struct {
	io.Writer
	err error
}

func (w *checkedWriter) Write(p []byte) (int, error) {
	n, err := w.Writer.Write(p)
	w.err = cmp.Or(w.err, err)
	return n, err
}

// unsupported is the error for a response that a format cannot print.
type unsupported struct{ message string }

func (e *unsupported) Error() string { return e.message }
func (e *unsupported) Unwrap() error { return ErrUnsupported }

func notSupported(format string) error {
	return &unsupported{message: format + " not supported as output format"}
}

// hexBytes formats bytes like \x61\x62.
func hexBytes(b []byte) string {
	var s strings.Builder
	for _, c := range b {
		fmt.Fprintf(&s, `\x%02x`, c)
	}
	return s.String()
}
