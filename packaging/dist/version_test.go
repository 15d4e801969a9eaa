package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/server"
)

func TestTags(t *testing.T) {
	for tags, ok := range map[string]bool{
		"": true, "v0.1.0": true, "v0.1.0-rc.1 v0.1.0": true, "vendor tested": true,
		"v0.2.0": false, "v0.1.0-rc.1": false,
	} {
		if err := compareTags(strings.Fields(tags), "0.1.0"); (err == nil) != ok {
			t.Errorf("tags %q: %v", tags, err)
		}
	}
}

// TestManualNamesVersion checks that commands in the manual refer to packages and images of the current version.
func TestManualNamesVersion(t *testing.T) {
	pages, err := filepath.Glob("../../docs/*.md")
	check(t, err)
	pages = append(pages, "../../CONTRIBUTING.md")
	named := regexp.MustCompile(`upkeep(?:[-_:]|":")(\d+\.\d+\.\d+)`)
	found := 0
	for _, page := range pages {
		text, err := os.ReadFile(page)
		check(t, err)
		for _, n := range named.FindAllStringSubmatch(string(text), -1) {
			found++
			if n[1] != server.Version {
				t.Errorf("%s refers to %s, but the version is %s", filepath.Base(page), n[0], server.Version)
			}
		}
	}
	if found < 5 {
		t.Errorf("found only %d references to a version, want at least 5", found)
	}
}
