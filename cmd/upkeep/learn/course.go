package learn

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/upkeep-kv/upkeep/cmd/playground/lessons"
	"github.com/upkeep-kv/upkeep/course/labs"
	"github.com/upkeep-kv/upkeep/internal/helptext"
)

// list prints the chapters of the course, with their labs and missions.
func list(out io.Writer) {
	fmt.Fprintln(out, "A course on how etcd works. Each lab and each rescue mission takes about ten")
	fmt.Fprint(out, "minutes on a temporary cluster, and names the next one at its end.\n\n")
	for i, c := range lessons.Course() {
		fmt.Fprintf(out, "%d. %s: %s\n", i+1, c.Title, c.Question)
		for at, name := range slices.Concat(c.Stops, c.More) {
			if arguments := argumentsFor(name); arguments != "" {
				l, _ := lessons.Find(name) // cannot fail: TestCourse opens all lessons
				if fmt.Fprintf(out, "   %-18s  %s", arguments, l.Title); at >= len(c.Stops) {
					fmt.Fprint(out, " (optional)")
				}
				fmt.Fprintln(out)
			}
		}
	}
	fmt.Fprintf(out, "\nStart in this terminal:             %s learn 1.1\n", helptext.Upkeep())
	fmt.Fprintf(out, "Or in a browser, with pictures:     %s learn --browser\n", helptext.Upkeep())
	fmt.Fprintf(out, "Or watch only the short stories:    %s learn --scenes\n", helptext.Upkeep())
}

// firstLabOf returns the label of the first lab of a chapter, given its number. It returns other names unchanged.
func firstLabOf(name string) string {
	if chapter, err := strconv.Atoi(name); err == nil && chapter >= 1 && chapter <= len(lessons.Course()) {
		return fmt.Sprintf("%d.1", chapter)
	}
	return name
}

// Words returns the arguments that name a lesson, for completion.
func Words() []string {
	return slices.Concat(slices.Sorted(slices.Values(lessons.Labels())), []string{"rescue"}, labs.Missions())
}

// listMissions prints the rescue missions.
func listMissions(out io.Writer) error {
	fmt.Fprint(out, "Each mission gives you a sick cluster and a shell. The program notices when the\n"+
		"cluster is well again.\n\n")
	for _, c := range lessons.Course() {
		for _, name := range slices.Concat(c.Stops, c.More) {
			if mission, ok := strings.CutPrefix(name, "rescue/"); ok {
				l, err := lessons.Find(name)
				if err != nil {
					return err
				}
				fmt.Fprintf(out, "  %-11s  %s\n", mission, l.Title)
			}
		}
	}
	fmt.Fprintf(out, "\nFor example: %s learn rescue full\n", helptext.Upkeep())
	return nil
}

// argumentsFor returns the arguments of `upkeep learn` that start a lab or a mission, and "" for other lessons.
func argumentsFor(name string) string {
	switch kind, rest, _ := strings.Cut(name, "/"); kind {
	case "lab":
		number, _ := strconv.Atoi(rest) // cannot fail for a lesson of the course
		return lessons.Label(number)
	case "rescue":
		return "rescue " + rest
	}
	return ""
}

// suggestNext prints the command for the lesson that follows the named one, if there is one.
func (t *terminal) suggestNext(name string) {
	if next := lessons.Next(name); next != "" {
		l, _ := lessons.Find(next) // cannot fail: TestCourse opens all lessons
		t.say("\nNext: %s learn %s (%s)", helptext.Upkeep(), argumentsFor(next), l.Title)
	}
}
