package learn

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/cmd/playground/lessons"
	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/course/labs"
)

// TestCourse checks that the course has each lesson once, and that each chapter has all four kinds in order.
func TestCourse(t *testing.T) {
	want := lessons.Names()
	guide := readFile(t, "../../../docs/inside-etcd.md")
	for _, m := range regexp.MustCompile(`\n## (.*)`).FindAllStringSubmatch(guide, -1) {
		want = append(want, "source/"+anchorOf(m[1]))
	}
	var got []string
	order := regexp.MustCompile(`^scenes/\S+( lab/\S+)+( rescue/\S+)+( source/\S+)+$`)
	for _, c := range lessons.Course() {
		if got = slices.Concat(got, c.Stops, c.More); !order.MatchString(strings.Join(c.Stops, " ")) {
			t.Errorf("%s has the stops %v", c.Title, c.Stops)
		}
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Errorf("the course has\n%v\nbut the lessons are\n%v", got, want)
	}
	for _, name := range lessons.Names() {
		if l, err := lessons.Find(name); err != nil || l.Mission() && len(l.Steps[0].Hints) != 3 {
			t.Errorf("%s must be valid, and a mission needs three hints: %v", name, err)
		}
	}
	for name, want := range map[string]string{"lab/2": "rescue/overwritten", "lab/16": "lab/3", "lab/0": ""} {
		if got := lessons.Next(name); got != want {
			t.Errorf("%q follows %s, want %q", got, name, want)
		}
	}
}

// TestChaptersTakeUpTheirQuestions checks that a lab on the path of each chapter repeats its question, to answer it.
func TestChaptersTakeUpTheirQuestions(t *testing.T) {
	for _, c := range lessons.Course() {
		asks := func(s lab.Step) bool { return strings.Contains(s.Text, "**"+c.Question+"** ") }
		if !slices.ContainsFunc(c.Stops, func(name string) bool {
			l, err := lessons.Find(name)
			return err == nil && slices.ContainsFunc(l.Steps, asks)
		}) {
			t.Errorf("no lab of the chapter %q answers %q", c.Title, c.Question)
		}
	}
}

// TestList checks that the list has titles and short lines, and that its labs are in order and open under both names.
func TestList(t *testing.T) {
	var out strings.Builder
	list(&out)
	if lines := strings.Split(out.String(), "\n"); slices.ContainsFunc(lines, func(line string) bool {
		return columnsOf(line) > 80
	}) {
		t.Errorf("the list does not fit in 80 columns:\n%s", &out)
	}
	chapters, _, _ := strings.Cut(out.String(), "Start in")
	labels := regexp.MustCompile(`\d\.\d`).FindAllString(chapters, -1)
	if len(labels) != len(labs.Names()) || !slices.IsSorted(labels) {
		t.Errorf("the labs are %v", labels)
	}
	for _, name := range []string{"2.1", "2"} {
		l, _, err := open(firstLabOf(name))
		if err != nil || l.Title != "What compaction keeps" || !strings.Contains(chapters, l.Title) {
			t.Errorf("lab %s is %v: %v", name, l, err)
		}
	}
}

func anchorOf(heading string) string {
	return strings.NewReplacer(".", "", " ", "-").Replace(strings.ToLower(heading))
}

// TestCoursePage compares the table in docs/course.md with the course. With -rewrite, it writes the table.
func TestCoursePage(t *testing.T) {
	const path = "../../../docs/course.md"
	table := "| chapter | scenes | labs | missions | etcd's source |\n|---|---|---|---|---|\n"
	columns := [][2]string{
		{"scenes/", "[NAME](scenes/NAME.html)"}, {"lab/", "NAME"}, {"rescue/", "NAME"},
		{"source/", "[NAME](inside-etcd.md#NAME)"},
	}
	for i, c := range lessons.Course() {
		heading := fmt.Sprintf("%d. %s", i+1, c.Title)
		table += fmt.Sprintf("| [%s](exercises/README.md#%s) |", heading, anchorOf(heading))
		for _, column := range columns {
			var cell []string
			for at, stop := range slices.Concat(c.Stops, c.More) {
				if name, ok := strings.CutPrefix(stop, column[0]); ok {
					if column[0] == "lab/" {
						name = argumentsFor(stop)
					}
					if name = strings.ReplaceAll(column[1], "NAME", name); at >= len(c.Stops) {
						name = "(" + name + ")"
					}
					cell = append(cell, name)
				}
			}
			table += " " + strings.Join(cell, ", ") + " |"
		}
		table += "\n"
	}
	page := readFile(t, path)
	if *rewrite {
		page = regexp.MustCompile(`\| chapter .*\n(\|.*\n)*`).ReplaceAllLiteralString(page, table)
		if err := os.WriteFile(path, []byte(page), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if !strings.Contains(page, table+"\n") {
		t.Errorf("%s has another order than the course; run this test with -rewrite", path)
	}
}
