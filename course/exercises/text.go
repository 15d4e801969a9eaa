package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// text is the description of an exercise in docs/exercises.
type text struct {
	path  string
	title string
	body  string // without the title and the hints
	hints []string
}

// hintBlock matches a hint in the text. In a browser, the reader sees only its heading until clicking on it.
var hintBlock = regexp.MustCompile(`(?s)<details>\n<summary>([^\n]*)</summary>\n\n(.*?)\n\n</details>\n\n?`)

func (w *workshop) text(e *exercise) (*text, error) {
	t := &text{path: filepath.Join(w.root, "docs", "exercises", e.name+".md")}
	data, err := os.ReadFile(t.path)
	if err != nil {
		return nil, err
	}
	first, rest, _ := strings.Cut(string(data), "\n")
	t.title = strings.TrimPrefix(first, "# ")
	for _, hint := range hintBlock.FindAllStringSubmatch(rest, -1) {
		t.hints = append(t.hints, hint[1]+"\n\n"+plain(hint[2]))
	}
	t.body = strings.TrimSpace(hintBlock.ReplaceAllString(rest, ""))
	return t, nil
}

// link matches a Markdown link, and captures the text of the link.
var link = regexp.MustCompile(`\[([^\]]+)\]\([^)]+\)`)

// plain returns text for a terminal, without the addresses of links.
func plain(markdown string) string { return link.ReplaceAllString(markdown, "$1") }

func (t *text) plain() string { return strings.ToUpper(t.title) + "\n\n" + plain(t.body) }
