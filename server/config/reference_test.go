package config

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/upkeep-kv/upkeep/internal/helptext"
)

// TestUsageFits checks that the usage text fits into a terminal with 80 columns.
func TestUsageFits(t *testing.T) {
	var b bytes.Buffer
	WriteUsage(&b)
	for line := range strings.Lines(b.String()) {
		if n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); n > helptext.Columns {
			t.Errorf("line has %d columns: %s", n, line)
		}
	}
}

const (
	document = "../../docs/configuration.md"
	begin    = "<!-- flags: written by go test ./server/config -rewrite -->\n"
)

// TestDocument checks that each row in the table of flags at the end of docs/configuration.md is true. A new flag does
// not fail the test: -rewrite adds its row, at the latest before a release.
func TestDocument(t *testing.T) {
	text, err := os.ReadFile(document)
	if err != nil {
		t.Fatal(err)
	}
	prose, table, found := strings.Cut(string(text), begin)
	if !found {
		t.Fatalf("%s has no line %s", document, begin)
	}
	want := reference()
	if f := flag.Lookup("rewrite"); f != nil && f.Value.String() == "true" {
		if err := os.WriteFile(document, []byte(prose+begin+want), 0o644); err != nil { //nolint:gosec // all users may read the document
			t.Fatal(err)
		}
		return
	}
	if !strings.Contains(table, "| `--") {
		t.Errorf("%s lists no flags: run go test ./server/config -rewrite", document)
	}
	rows := strings.Split(want, "\n")
	for row := range strings.SplitSeq(table, "\n") {
		if !slices.Contains(rows, row) {
			t.Errorf("a row in %s is outdated: run go test ./server/config -rewrite\n%s", document, row)
		}
	}
}

func reference() string {
	var b strings.Builder
	b.WriteString("\n| flag | default | environment | meaning |\n|---|---|---|---|\n")
	for _, o := range newParser().options {
		if o.hidden || !o.upkeepOnly && !o.noEnv {
			continue
		}
		preset := ""
		if o.preset != "" {
			preset = "`" + o.preset + "`"
		}
		env := ""
		if !o.noEnv {
			env = "`" + o.env() + "`"
		}
		fmt.Fprintf(&b, "| `--%s` | %s | %s | %s |\n", o.name, preset, env, strings.ReplaceAll(o.usage, "|", "\\|"))
	}
	return b.String()
}
