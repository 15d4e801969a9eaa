package main

import (
	"bytes"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/command"
)

// TestReleaseNotes checks that the newest release notes are for the version that upkeep and upkeepctl print.
func TestReleaseNotes(t *testing.T) {
	notes, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	newest := regexp.MustCompile(`(?m)^## (\d+\.\d+\.\d+)$`).FindSubmatch(notes)
	if newest == nil {
		t.Fatal("CHANGELOG.md has no notes")
	}
	var server, client bytes.Buffer
	writeVersion(&server)
	command.Run([]string{"version"}, nil, &client, &client)
	if want := "Upkeep Version: " + string(newest[1]) + "\n"; !strings.HasSuffix(server.String(), want) {
		t.Errorf("upkeep prints\n%s\nwant %s", &server, want)
	}
	if want := "Upkeep version: " + string(newest[1]) + "\n"; !strings.HasSuffix(client.String(), want) {
		t.Errorf("upkeepctl prints\n%s\nwant %s", &client, want)
	}
}
