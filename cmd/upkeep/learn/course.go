package learn

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/cmd/internal/playground/lessons"
)

// list prints the chapters of the course.
func list(out io.Writer) error {
	fmt.Fprintln(out, "A course on how etcd works. Each lab and each rescue mission takes about ten")
	fmt.Fprintln(out, "minutes, and runs on a temporary cluster. Lessons with a + are optional.")
	for i, c := range lessons.Course() {
		fmt.Fprintf(out, "\nChapter %d: %s\n", i+1, c.Title)
		for _, name := range slices.Concat(c.Stops, c.More) {
			mark := " "
			if slices.Contains(c.More, name) {
				mark = "+"
			}
			if anchor, ok := strings.CutPrefix(name, "source/"); ok {
				fmt.Fprintf(out, "%s %-19s docs/inside-etcd.md#%s\n", mark, "etcd's source", anchor)
				continue
			}
			l, err := lessons.Find(name)
			if err != nil {
				return err
			}
			fmt.Fprintf(out, "%s %-19s %s\n", mark, argumentsFor(name), l.Title)
		}
	}
	fmt.Fprintln(out, "\nStart with: upkeep learn 1")
	fmt.Fprintln(out, "Or repair a sick cluster: upkeep learn rescue")
	fmt.Fprintln(out, "Or watch short stories in a browser: upkeep learn --scenes")
	return nil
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
	fmt.Fprintln(out, "\nFor example: upkeep learn rescue full")
	return nil
}

// argumentsFor returns the arguments of `upkeep learn` that start a lesson.
func argumentsFor(name string) string {
	if strings.HasPrefix(name, "scenes/") {
		return "--scenes"
	}
	return strings.Replace(strings.TrimPrefix(name, "lab/"), "/", " ", 1)
}

// suggestNext prints the command for the lesson that follows the named one, if there is one.
func (t *terminal) suggestNext(name string) {
	if next := lessons.Next(name); next != "" {
		l, _ := lessons.Find(next) // cannot fail: TestCourse opens all lessons
		t.say("\nNext: upkeep learn %s (%s)", argumentsFor(next), l.Title)
	}
}
