//go:build unix

package local

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// storyStep is a command in the README, with the output that it shows.
type storyStep struct{ command, shown string }

// startStory starts the cluster of the text blocks in the README, and returns their further steps.
func startStory(t *testing.T, d *developer) (term *terminal, steps []storyStep) {
	readme := must[[]byte](t)(os.ReadFile(filepath.Join(proc.Root(t), "README.md")))
	story := ""
	for _, block := range regexp.MustCompile("(?s)```text\n(.*?)```").FindAllSubmatch(readme, -1) {
		story += string(block[1])
	}
	parts := strings.Split(story, "upkeep> ")
	flags, found := strings.CutPrefix(parts[0], "$ bin/upkeep local ")
	if !found || len(parts) == 1 {
		t.Fatalf("the README has no story that starts a cluster:\n%s", story)
	}
	for _, part := range parts[1:] {
		command, shown, _ := strings.Cut(part, "\n")
		steps = append(steps, storyStep{command, shown})
	}
	term = d.openTerminal()
	term.types("upkeep local --base-port $port "+flags, "upkeep> ")
	return term, steps
}

// follows types a step, and returns a function that returns all output since then.
func (term *terminal) follows(step storyStep) (printed func() string) {
	term.enters("advance 10s", "passed") // the cluster works while a reader types
	before := len(term.output.String())
	term.enters(step.command, "")
	return func() string { return term.output.String()[before:] }
}

// TestReadmeStory types the commands in the README, and waits for each line of output that it shows.
func TestReadmeStory(t *testing.T) {
	d := newDeveloper(t)
	term, steps := startStory(t, d)
	for _, step := range steps {
		printed := term.follows(step)
		for line := range strings.Lines(step.shown) {
			pattern := patternOf(line)
			wait.ForSuccess(t, line, func() error {
				if !pattern.MatchString(printed()) {
					return fmt.Errorf("the terminal shows\n%s", printed())
				}
				return nil
			})
		}
	}
	_, maintained, _ := strings.Cut(term.output.String(), "--auto-recover-nospace")
	if strings.Contains(maintained, "is raised") || strings.Contains(maintained, "was refused") {
		t.Errorf("the cluster does not maintain itself:\n%s", maintained)
	}
	term.types("quit\r", "ready> ")
	for _, left := range must[[]os.DirEntry](t)(os.ReadDir(d.dir)) {
		if name := left.Name(); name != ".cache" && name != "Library" { // undo makes its plan in the user's cache
			t.Errorf("the story has left %s, from which the user's own cluster could inherit the quota", name)
		}
	}
}

// TestReadmeStoryNeedsEachStep leaves out each step of a repair, and checks that the proof of this repair fails.
func TestReadmeStoryNeedsEachStep(t *testing.T) {
	t.Parallel()
	refused := func(printed string) bool { return strings.Contains(printed, "database space exceeded") }
	lost := func(printed string) bool { return !strings.Contains(printed, "hello") }
	for _, c := range []struct {
		without string // the beginning of a command, or a part of a loop that begins with its semicolon
		proof   string // the beginning of a command
		fails   func(printed string) bool
	}{
		{"compact", largeWrites, refused}, {"defrag", largeWrites, refused}, {"disarm", largeWrites, refused},
		{"undo", "get", lost},
		{"maintenance", "for ", refused}, {"; wait 10m", "for ", refused},
	} {
		t.Run(c.without, func(t *testing.T) {
			if printed, all := followStoryWithout(t, c.without, c.proof); !c.fails(printed) {
				t.Errorf("the story works without this step:\n%s", all)
			}
		})
	}
	t.Run("all steps", func(t *testing.T) {
		printed, all := followStoryWithout(t, "no such step", largeWrites)
		if !strings.Contains(printed, "7 puts were acknowledged") {
			t.Errorf("the repair makes no room for the large writes:\n%s", all)
		}
	})
}

// largeWrites replaces the story's proof that the cluster has room again. The file of the member that receives the
// writes can be smaller than the one that has raised the alarm, and a defragmentation alone gains up to 3 MiB. So the
// story's own small writes may fit although a step is missing.
const largeWrites = "write 7 k 1MiB"

// followStoryWithout follows the story up to a proof, and returns the output of the proof and of the whole story.
func followStoryWithout(t *testing.T, without, proof string) (printed, all string) {
	term, steps := startStory(t, newDeveloper(t))
	for _, step := range steps {
		if strings.HasPrefix(step.command, without) {
			continue
		}
		if strings.HasPrefix(without, ";") {
			step.command = strings.Replace(step.command, without, "", 1)
		}
		if proof == largeWrites && strings.HasPrefix(step.command, "write 20 ") {
			step.command = largeWrites
		}
		if output := term.follows(step); strings.HasPrefix(step.command, proof) {
			printed, all = output(), term.output.String()
			term.types("quit\r", "ready> ")
			return printed, all
		}
	}
	t.Fatalf("the story has no step %q", proof)
	return "", ""
}

// figure matches the parts of a line that differ between runs, after regexp.QuoteMeta.
var figure = regexp.MustCompile(`\d\d MiB|\d+|follower|…`)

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
