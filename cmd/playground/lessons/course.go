package lessons

import (
	"fmt"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/course/labs"
)

// Chapter is a part of the course.
type Chapter struct {
	Title    string `json:"title"`
	Question string `json:"question"`
	// Stops are names of lessons, in the order scene, lab, mission, source. A name such as "source/2-the-index" stands
	// for the section of docs/inside-etcd.md with this anchor.
	Stops []string `json:"stops"`
	// More are lessons beside the path. They repeat the subject, or add a detail.
	More []string `json:"more"`
}

// Course returns the chapters in the order in which the playground, `upkeep learn` and docs/course.md present them.
func Course() []Chapter {
	names := strings.Fields
	return []Chapter{{
		"Revisions", "Where does an overwritten value go?",
		names("scenes/revisions lab/1 lab/2 rescue/overwritten source/2-the-index"), names("lab/16"),
	}, {
		"Compaction and watches", "What is lost when the history is deleted?",
		names("scenes/compaction lab/3 lab/6 lab/20 rescue/stuck source/5-compaction " +
			"source/10-the-periodic-compactor"),
		names("source/4-watches"),
	}, {
		"The database file", "Why does the file not shrink?",
		names("scenes/storage lab/19 lab/4 rescue/oversized source/3-the-backend"), names("scenes/defragmentation"),
	}, {
		"A full database", "One member is full. Who can still write?",
		names("scenes/full-database lab/5 lab/17 rescue/returning source/6-defragmentation-and-quota"),
		names("rescue/full"),
	}, {
		"The log", "When is a write safe?",
		names("scenes/put lab/13 lab/7 rescue/wiped source/1-a-put"), names("rescue/damaged"),
	}, {
		"Majorities and reads", "What works without a majority?",
		names("scenes/cut-off-leader lab/15 lab/8 rescue/lagging source/8-reads"), names("lab/12 lab/9"),
	}, {
		"Elections and leases", "The leader dies. When does a lock expire?",
		names("scenes/dead-leader lab/11 rescue/locked source/9-leases"), names("scenes/two-candidates lab/18"),
	}, {
		"Backup and recovery", "The disks are gone. What now?",
		names("scenes/returning-member lab/14 rescue/restore rescue/majority source/7-snapshots source/11-a-restore"),
		names("lab/10"),
	}}
}

// Labs returns the names of the labs of the chapter. The optional ones come last.
func (c Chapter) Labs() []string {
	return slices.DeleteFunc(slices.Concat(c.Stops, c.More), func(name string) bool {
		return !strings.HasPrefix(name, "lab/")
	})
}

// Label returns the place of a lab in the course, such as "2.1" for the first lab of chapter 2, or "" if it has none.
// Users name a lab by its label. Its number is that of its file, and never changes, because saved links contain it.
func Label(number int) string {
	for i, c := range Course() {
		if at := slices.Index(c.Labs(), fmt.Sprint("lab/", number)); at >= 0 {
			return fmt.Sprintf("%d.%d", i+1, at+1)
		}
	}
	return ""
}

// Labels returns the label of each lab, in the order of their numbers.
func Labels() (labels []string) {
	for i := range labs.Names() {
		labels = append(labels, Label(i+1))
	}
	return labels
}

// Next returns the lab or the mission that follows a lesson on the path, or "" if there is none.
func Next(name string) string {
	passed := false
	for _, c := range Course() {
		for _, stop := range c.Stops {
			if passed && (strings.HasPrefix(stop, "lab/") || strings.HasPrefix(stop, "rescue/")) {
				return stop
			}
			passed = passed || stop == name
		}
		passed = passed || slices.Contains(c.More, name)
	}
	return ""
}
