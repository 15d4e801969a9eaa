//go:build unix

package local

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/internal/wait"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestReadmeStory types the commands in the text blocks of the README, and waits for each line of output that it shows.
func TestReadmeStory(t *testing.T) {
	readme := must[[]byte](t)(os.ReadFile(filepath.Join(proc.Root(t), "README.md")))
	story := ""
	for _, block := range regexp.MustCompile("(?s)```text\n(.*?)```").FindAllSubmatch(readme, -1) {
		story += string(block[1])
	}
	steps := strings.Split(story, "upkeep> ")
	flags, found := strings.CutPrefix(steps[0], "$ bin/upkeep local ")
	if !found || len(steps) == 1 {
		t.Fatalf("the README has no story that starts a cluster:\n%s", story)
	}

	d := newDeveloper(t)
	term := d.openTerminal()
	term.types("upkeep local --base-port $port "+flags, "upkeep> ")
	for _, step := range steps[1:] {
		command, shown, _ := strings.Cut(step, "\n")
		term.enters("advance 2s", "passed") // while a reader types, the followers finish the previous command
		before := len(term.output.String())
		term.enters(command, "")
		for line := range strings.Lines(shown) {
			pattern := patternOf(line)
			wait.ForSuccess(t, line, func() error {
				if printed := term.output.String()[before:]; !pattern.MatchString(printed) {
					return fmt.Errorf("the terminal shows\n%s", printed)
				}
				return nil
			})
		}
	}
	term.types("quit\r", "ready> ")
	if left := must[[]os.DirEntry](t)(os.ReadDir(d.dir)); len(left) > 0 {
		t.Errorf("the story has left %v, from which the user's own cluster could inherit the quota", left)
	}
}

// figure matches the parts of a line that differ between runs, after regexp.QuoteMeta.
var figure = regexp.MustCompile(`\d\d MiB|\d\\\.\d MiB|\d+|follower|…`)

// patternOf returns a pattern for a line of output. Figures may differ, but a full file must not pass for a small one.
func patternOf(line string) *regexp.Regexp {
	quoted := regexp.QuoteMeta(strings.Join(strings.Fields(line), " "))
	pattern := figure.ReplaceAllStringFunc(quoted, func(part string) string {
		switch {
		case part == "…":
			return ".*"
		case part == "follower":
			return "(follower|leader)"
		case strings.HasSuffix(part, "MiB"): // keeps its number of digits
			return regexp.MustCompile(`\d`).ReplaceAllString(part, `\d`)
		}
		return `\d+`
	})
	return regexp.MustCompile(strings.ReplaceAll(pattern, " ", " +") + "\r")
}
