package config

import (
	"bytes"
	"flag"
	"fmt"
	"os"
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

// TestDocument checks that the table of flags at the end of docs/configuration.md is up to date.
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
	if table == want {
		return
	}
	if f := flag.Lookup("rewrite"); f != nil && f.Value.String() == "true" {
		if err := os.WriteFile(document, []byte(prose+begin+want), 0o644); err != nil { //nolint:gosec // all users may read the document
			t.Fatal(err)
		}
		return
	}
	t.Errorf("the table of flags in %s is outdated: run go test ./server/config -rewrite", document)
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
