package printer

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/internal/keyspace"
	"github.com/upkeep-kv/upkeep/server/state/inspect"
)

// keyLines prints a list of keys while it grows, as text or with one JSON object per line.
type keyLines struct {
	out       *bufio.Writer // keeps its first error
	json, hex bool
}

func newKeyLines(format string, hex bool, out io.Writer) (keyLines, error) {
	if format != "simple" && format != "json" {
		return keyLines{}, notSupported(format)
	}
	return keyLines{out: bufio.NewWriter(out), json: format == "json", hex: hex}, nil
}

// text returns a whole key or value as one line, with quotes if it needs escapes.
func (l keyLines) text(b []byte) string {
	if l.hex {
		return hexBytes(b)
	}
	return inspect.Text(b, int64(len(b)), len(b))
}

// Diff prints the differences between two states.
type Diff struct {
	keyLines
	keysOnly bool
}

// NewDiff returns a printer for the format simple or json.
func NewDiff(format string, hex, keysOnly bool, out io.Writer) (*Diff, error) {
	lines, err := newKeyLines(format, hex, out)
	return &Diff{lines, keysOnly}, err
}

// Flush must be called after the last difference.
func (p *Diff) Flush() error { return p.out.Flush() }

// Print prints one difference.
func (p *Diff) Print(d keyspace.Difference) error {
	change := "changed"
	if d.From == nil {
		change = "added"
	} else if d.To == nil {
		change = "deleted"
	}
	key := d.Key()
	if p.keysOnly {
		d = keyspace.Difference{}
	}
	if p.json {
		return json.NewEncoder(p.out).Encode(struct {
			Change string           `json:"change"`
			Key    []byte           `json:"key"`
			From   *mvccpb.KeyValue `json:"from,omitempty"`
			To     *mvccpb.KeyValue `json:"to,omitempty"`
		}{change, key, d.From, d.To})
	}
	lines := fmt.Sprintln(change, p.text(key))
	if d.From != nil {
		lines += fmt.Sprintln("  -", p.text(d.From.Value))
	}
	if d.To != nil {
		lines += fmt.Sprintln("  +", p.text(d.To.Value))
	}
	if from, to := d.From.GetLease(), d.To.GetLease(); from != to {
		lines += fmt.Sprintln("  lease", leaseOrNone(from), "->", leaseOrNone(to))
	}
	_, err := p.out.WriteString(lines)
	return err
}

func leaseOrNone(lease int64) string {
	if lease == 0 {
		return "none"
	}
	return fmt.Sprintf("%016x", uint64(lease))
}
