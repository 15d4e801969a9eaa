// Package lessons lists what the playground can start: the labs, the missions, and the clusters at the ends of the scenes. The latter are
// short labs in the directory scenes, whose section "Before" leads to the last picture of the scene with the same name.
package lessons

import (
	"embed"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/course/labs"
)

//go:embed scenes/*.md
var scenes embed.FS

// FromSnapshot is the name of a cluster with the data of an uploaded snapshot. It has no lab, like the empty cluster, whose name is "".
const FromSnapshot = "snapshot"

// Lesson describes a cluster, and what to do with it.
type Lesson struct {
	*lab.Lab
	Number int // 0 unless it is one of the numbered labs
}

// Names returns the names of all lessons that have a lab, such as "lab/3", "rescue/full" and "scenes/put".
func Names() (names []string) {
	for i := range labs.Names() {
		names = append(names, fmt.Sprint("lab/", i+1))
	}
	for _, mission := range labs.Missions() {
		names = append(names, "rescue/"+mission)
	}
	files, _ := fs.Glob(scenes, "scenes/*.md") // cannot fail: the pattern is valid
	for _, file := range files {
		names = append(names, strings.TrimSuffix(file, ".md"))
	}
	return names
}

// Find returns the lesson with the given name.
func Find(name string) (l Lesson, err error) {
	var text string
	switch kind, rest, _ := strings.Cut(name, "/"); {
	case name == "":
		return Lesson{Lab: &lab.Lab{Members: 3, Flags: []string{"--quota-backend-bytes=16777216"}}}, nil
	case name == FromSnapshot:
		return Lesson{Lab: &lab.Lab{Members: 3}}, nil
	case !slices.Contains(Names(), name):
		return l, fmt.Errorf("there is no lesson %q", name)
	case kind == "lab":
		l.Number, _ = strconv.Atoi(rest) // cannot fail for a name in the list
		_, text, err = labs.Text(l.Number)
	case kind == "rescue":
		text, err = labs.Mission(rest)
	default:
		var content []byte
		content, err = scenes.ReadFile(name + ".md")
		text = string(content)
	}
	if err == nil {
		l.Lab, err = lab.Parse(name, text)
	}
	return l, err
}
