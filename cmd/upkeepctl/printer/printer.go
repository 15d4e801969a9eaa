package printer

import (
	"bufio"
	"cmp"
	"errors"
	"io"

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
		w := bufio.NewWriterSize(out, bufferBytes)
		return bufferedPrinter{&simplePrinter{out: printable.Writer(w), data: w, hex: hex}, w}, nil
	case "json":
		return &jsonPrinter{out: out, hex: hex}, nil
	case "fields":
		w := bufio.NewWriterSize(out, bufferBytes)
		return bufferedPrinter{&fieldsPrinter{out: printable.Writer(w), data: w, hex: hex}, w}, nil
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

// bufferBytes is the capacity of a pipe on Linux.
const bufferBytes = 64 << 10

// bufferedPrinter writes each response in large pieces, and not line by line. It also returns the errors of writing,
// for printers that ignore them. Otherwise, a command would succeed although a full disk has cut off its output.
type bufferedPrinter struct {
	Printer
	out *bufio.Writer // keeps its first error
}

func (p bufferedPrinter) Print(response any) error {
	err := p.Printer.Print(response)
	return cmp.Or(err, p.out.Flush())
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
	const digits = "0123456789abcdef"
	text := make([]byte, 0, 4*len(b))
	for _, c := range b {
		text = append(text, '\\', 'x', digits[c>>4], digits[c&0xf])
	}
	return string(text)
}
