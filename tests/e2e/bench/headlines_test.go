package main

import (
	"bytes"
	"flag"
	"fmt"
	"html"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

var rewrite = flag.Bool("rewrite", false, "draw docs/headlines.svg again")

// A headline is a row of the first table in docs/benchmarks.md: a subject, and the figures of etcd and of Upkeep with the same unit.
var (
	headlines = regexp.MustCompile(`(?m)^\| less is better \|.*\n(\|.*\n)+`)
	headline  = regexp.MustCompile(`(?m)^\| (.+) \| (([\d.]+) \S+) \| (([\d.]+) \S+) \|$`)
)

// TestHeadlines checks that the README and the chart have the same figures as the first table of the benchmarks.
func TestHeadlines(t *testing.T) {
	read := func(name string) []byte {
		text, err := os.ReadFile(filepath.Join(proc.Root(t), name))
		if err != nil && !*rewrite {
			t.Fatal(err)
		}
		return text
	}
	table := headlines.Find(read("docs/benchmarks.md"))
	rows := headline.FindAllStringSubmatch(string(table), -1)
	if len(rows) != 6 {
		t.Fatalf("found %d headlines, want 6", len(rows))
	}
	if !bytes.Contains(read("README.md"), table) {
		t.Errorf("the README lacks this table:\n%s", table)
	}
	chart := drawHeadlines(t, rows)
	if *rewrite {
		if err := os.WriteFile(filepath.Join(proc.Root(t), "docs", "headlines.svg"), chart, 0o644); err != nil { //nolint:gosec // all users may read it
			t.Fatal(err)
		}
	}
	if !bytes.Equal(read("docs/headlines.svg"), chart) {
		t.Error("docs/headlines.svg is outdated: run go test ./tests/e2e/bench -run TestHeadlines -rewrite")
	}
}

// drawHeadlines draws two bars for each row. The longer one of them has the full width.
func drawHeadlines(t *testing.T, rows [][]string) []byte {
	const width, rowHeight, barLeft, barWidth = 560, 62, 56, 420
	var out bytes.Buffer
	fmt.Fprintf(&out, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" role="img">`+"\n<title>%s</title>\n<style>%s</style>\n",
		width, len(rows)*rowHeight, "etcd and Upkeep on the same machine; shorter bars are better", chartStyle)
	for i, row := range rows {
		fmt.Fprintf(&out, `<text class="title" x="4" y="%d">%s</text>`+"\n", i*rowHeight+14, html.EscapeString(row[1]))
		var values [2]float64
		for j := range values {
			var err error
			if values[j], err = strconv.ParseFloat(row[3+2*j], 64); err != nil {
				t.Fatal(err)
			}
		}
		for j, bar := range [][2]string{{"etcd", "first"}, {"Upkeep", "second"}} {
			y, length := i*rowHeight+21+j*16, max(1, barWidth*values[j]/max(values[0], values[1]))
			fmt.Fprintf(&out, `<text x="4" y="%d">%s</text><rect class="value %s" x="%d" y="%d" width="%.1f" height="12"/>`, y+10, bar[0], bar[1], barLeft, y, length)
			fmt.Fprintf(&out, `<text class="value %s" x="%.1f" y="%d">%s</text>`+"\n", bar[1], barLeft+length+6, y+10, html.EscapeString(row[2+2*j]))
		}
	}
	out.WriteString("</svg>\n")
	return out.Bytes()
}
