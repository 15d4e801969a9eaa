// Package labs contains the labs that are built into the program, one per file. The directory rescue contains the
// missions. ../lab/FORMAT.md describes the format.
package labs

import (
	"embed"
	"fmt"
	"io/fs"
	"path"
	"strings"
)

//go:embed *.md rescue/*.md
var files embed.FS

// Names returns the file names in the order of the labs. The first one is lab 1.
func Names() []string { return glob("*.md") }

func glob(pattern string) []string {
	names, err := fs.Glob(files, pattern)
	if err != nil {
		panic(err) // cannot happen: the pattern is valid
	}
	return names
}

// Text returns the file name and the text of a lab.
func Text(number int) (name, text string, err error) {
	names := Names()
	if number < 1 || number > len(names) {
		return "", "", fmt.Errorf("there is no lab %d; the labs are 1 to %d", number, len(names))
	}
	content, err := files.ReadFile(names[number-1])
	return names[number-1], string(content), err
}

// Missions returns the names of the missions.
func Missions() (names []string) {
	for _, name := range glob("rescue/*.md") {
		names = append(names, strings.TrimSuffix(path.Base(name), ".md"))
	}
	return names
}

// Mission returns the text of a mission.
func Mission(name string) (text string, err error) {
	content, err := files.ReadFile("rescue/" + name + ".md")
	if err != nil {
		return "", fmt.Errorf("there is no mission %q; the missions are %s", name, strings.Join(Missions(), ", "))
	}
	return string(content), nil
}
