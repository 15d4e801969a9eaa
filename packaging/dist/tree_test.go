package main

import (
	"bytes"
	"os"
	"regexp"
	"testing"
)

// TestReadmeOfArchives checks that the README in an archive links only to the web, to its own sections, and to the
// license next to it.
func TestReadmeOfArchives(t *testing.T) {
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	readme = linkToRepository(readme, "1.2.3")
	for _, link := range regexp.MustCompile(`\]\(([^)]*)\)`).FindAllSubmatch(readme, -1) {
		target := link[1]
		if !bytes.HasPrefix(target, []byte("https://")) && target[0] != '#' && string(target) != "LICENSE" {
			t.Errorf("the archives do not contain %s", target)
		}
	}
	for _, want := range []string{"/blob/v1.2.3/docs/maintenance.md#compaction)", "/raw/v1.2.3/docs/console/day.png)"} {
		if !bytes.Contains(readme, []byte(want)) {
			t.Errorf("no link ends with %s", want)
		}
	}
}
