package site

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/upkeep-kv/upkeep/cmd/playground/lessons"
	"github.com/upkeep-kv/upkeep/course/etcdsource"
	"github.com/upkeep-kv/upkeep/course/etcdsource/gosource"
	"github.com/upkeep-kv/upkeep/course/lab"
)

// reading is the source code for a lesson, or a section of docs/inside-etcd.md. page/reading.js shows it.
type reading struct {
	Diagram  string    `json:"diagram,omitempty"`
	Text     string    `json:"text,omitempty"`
	Excerpts []excerpt `json:"excerpts"`
}

// excerpt is the declaration of a function or a type.
type excerpt struct {
	Name   string `json:"name"`
	Etcd   bool   `json:"etcd"`
	URL    string `json:"url"`
	Line   int    `json:"line"`
	Source string `json:"source"`
}

var (
	// guideSection matches a section of the guide up to its experiment: the number, the title, the diagram, the text.
	guideSection = regexp.MustCompile("(?s)\n## (\\d+)\\. ([^\n]+)\n\n```\n(.*?)\n```\n\n(.*?)```console")
	// experiment matches the sentence that introduces the experiment, which needs two real servers.
	experiment = regexp.MustCompile(`\s+(On\s+both|The\s+experiment)[^:]*:\s*$`)
	linkedName = regexp.MustCompile("\\[`([\\w.]+)`\\](?:\\(\\.\\./([^)]+)\\))?")
	otherLink  = regexp.MustCompile("\\[([^]`]+)\\]\\([^)]+\\)")
)

// addCourse adds course.json, and a file in the directory readings for each lesson that names source code.
func (s *builder) addCourse(ctx context.Context) error {
	titles, labels := map[string]string{}, map[string]string{}
	for _, name := range lessons.Names() {
		l, err := lessons.Find(name)
		if err != nil {
			return err
		}
		if titles[name] = l.Title; l.Number > 0 {
			labels[name] = lessons.Label(l.Number)
		}
		if err := s.addReading(ctx, name, reading{}, l.Files); err != nil {
			return err
		}
	}
	guide, err := s.read("docs/inside-etcd.md")
	if err != nil {
		return err
	}
	for _, m := range guideSection.FindAllStringSubmatch(string(guide), -1) {
		name := "source/" + m[1] + "-" + strings.ReplaceAll(strings.ToLower(m[2]), " ", "-")
		titles[name] = m[2]
		text := otherLink.ReplaceAllString(experiment.ReplaceAllString(m[4], ""), "$1")
		r := reading{Diagram: m[3], Text: linkedName.ReplaceAllString(text, "`$1`")}
		if err := s.addReading(ctx, name, r, linkedFiles(text, string(guide))); err != nil {
			return err
		}
	}
	course := map[string]any{"chapters": lessons.Course(), "titles": titles, "labels": labels}
	s.files["course.json"], err = json.Marshal(course)
	return err
}

// linkedFiles returns the declarations that a text from the guide links to.
func linkedFiles(text, guide string) (files []lab.File) {
	for _, m := range linkedName.FindAllStringSubmatch(text, -1) {
		f := lab.File{Func: m[1], Path: m[2]}
		if f.Path == "" {
			_, definition, _ := strings.Cut(guide, "\n"+m[0]+": ")
			url, _, _ := strings.Cut(definition, "#")
			file, _ := etcdsource.FindURL(url) // TestGuidedReading checks the links
			f.Etcd, f.Path = true, file.Name()
		}
		files = append(files, f)
	}
	return files
}

// addReading adds a reading with the source of the files. It downloads etcd's modules, and adds their licences.
func (s *builder) addReading(ctx context.Context, name string, r reading, files []lab.File) (err error) {
	for _, f := range files {
		local := filepath.Join(s.root, f.Path)
		if f.Etcd {
			file, _ := etcdsource.Find(f.Path) // TestSourceFiles checks the paths
			if !gosource.IsDownloaded(file) {
				if err := gosource.Download(ctx, file.Module()); err != nil {
					return fmt.Errorf("downloading %s, which %s quotes: %w", file.Module(), name, err)
				}
			}
			local, file.Path = gosource.Cached(file), "LICENSE"
			licence := path.Join("readings", "licences", file.Name())
			if s.files[licence], err = os.ReadFile(gosource.Cached(file)); err != nil {
				return err
			}
		}
		d := gosource.Find(local, f.Func)
		if d.Text == "" {
			return fmt.Errorf("%s quotes %s, but %s does not declare it", name, f.Func, f.Path)
		}
		r.Excerpts = append(r.Excerpts, excerpt{f.Func, f.Etcd, f.URL(), d.Line, d.Text})
	}
	if len(files) > 0 {
		s.files["readings/"+name+".json"], err = json.Marshal(r)
	}
	return err
}
