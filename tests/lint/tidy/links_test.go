package tidy

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// manual is the address of the pages in the published source code. Alerts link to it.
const manual = "https://github.com/upkeep-kv/upkeep/blob/main/"

// TestLinks checks that all links between pages lead to an existing file and section.
func TestLinks(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^)\s]+)\)|(` + regexp.QuoteMeta(manual) + `\S+)`)
	anchors := map[string][]string{} // of the pages that have been read
	checked := 0
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (strings.HasPrefix(d.Name(), ".") && path != root || d.Name() == "bin" || d.Name() == "vendor") {
			return filepath.SkipDir
		}
		if ext := filepath.Ext(path); d.IsDir() || ext != ".md" && ext != ".yaml" {
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		for _, found := range link.FindAllStringSubmatch(string(text), -1) {
			target, published := strings.CutPrefix(found[1]+found[2], manual)
			if !published && strings.Contains(target, "://") {
				continue
			}
			checked++
			file, section, hasSection := strings.Cut(target, "#")
			switch {
			case published:
				file = filepath.Join(root, file)
			case file == "":
				file = path
			default:
				file = filepath.Join(filepath.Dir(path), file)
			}
			if _, err := os.Stat(file); err != nil {
				t.Errorf("%s: %v", path, err)
				continue
			}
			if hasSection && anchors[file] == nil {
				anchors[file] = sections(t, file)
			}
			if hasSection && !slices.Contains(anchors[file], section) {
				t.Errorf("%s: %s has no section %s", path, file, section)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if checked == 0 {
		t.Error("found no links; does the pattern still match?")
	}
}

var (
	anchorTag   = regexp.MustCompile(`<a id="([^"]+)">`)
	headingLine = regexp.MustCompile(`(?m)^#+ (.*)$`)
	punctuation = regexp.MustCompile(`[^\w -]`)
)

// sections returns the anchors that GitHub generates for the headings of a page, and those that the page sets itself.
func sections(t *testing.T, page string) []string {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for _, heading := range headingLine.FindAllStringSubmatch(string(text), -1) {
		plain := punctuation.ReplaceAllString(strings.ToLower(heading[1]), "")
		found = append(found, strings.ReplaceAll(plain, " ", "-"))
	}
	for _, tag := range anchorTag.FindAllStringSubmatch(string(text), -1) {
		found = append(found, tag[1])
	}
	return found
}

// TestFilesInGuides checks the Go files that the guides for contributors name. A name without a directory is in the
// directory of the file before it.
func TestFilesInGuides(t *testing.T) {
	for _, page := range []string{"ARCHITECTURE.md", "CONTRIBUTING.md"} {
		text, err := os.ReadFile(filepath.Join(root, page))
		if err != nil {
			t.Fatal(err)
		}
		dir := ""
		for _, found := range goFile.FindAllStringSubmatch(string(text), -1) {
			dir = cmp.Or(found[1], dir)
			if _, err := os.Stat(filepath.Join(root, dir, found[2])); err != nil {
				t.Errorf("%s: %v", page, err)
			}
		}
		if dir == "" {
			t.Errorf("found no files in %s; does the pattern still match?", page)
		}
	}
}

var goFile = regexp.MustCompile("`([\\w/]+/)?(\\w+\\.go)`")
