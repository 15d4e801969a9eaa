package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// headline matches a row of the README with a subject, and the figures of etcd and of Upkeep with their unit.
var headline = regexp.MustCompile(`(?m)^\| (.+) \| ([\d.]+ \S+) \| ([\d.]+ \S+) \|$`)

// TestHeadlines checks that each pair of figures in the README ends a row in the tables of the benchmarks.
func TestHeadlines(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(proc.Root(t), name))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	tables, rows := read("docs/benchmarks.md"), headline.FindAllStringSubmatch(read("README.md"), -1)
	if len(rows) != 3 {
		t.Fatalf("the README has %d rows with figures, want 3", len(rows))
	}
	for _, row := range rows {
		if cells := "| " + row[2] + " | " + row[3] + " |\n"; !strings.Contains(tables, cells) {
			t.Errorf("%s: docs/benchmarks.md has no row that ends with %q", row[1], cells)
		}
	}
}
