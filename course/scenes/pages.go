package scenes

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"github.com/upkeep-kv/upkeep/server/api/console"
)

// Index is the name of the page that lists and contains all scenes.
const Index = "index.html"

// Pages returns the index and a page for each scene, by their file names. No page needs another one.
func Pages(all []Scene) map[string][]byte {
	pages := map[string][]byte{Index: page("Upkeep: scenes", all)}
	for _, s := range all {
		pages[s.story.Name+".html"] = page("Upkeep: "+s.story.Title, []Scene{s})
	}
	return pages
}

func page(title string, scenes []Scene) []byte {
	var data struct {
		Stories []story   `json:"stories"`
		Footage []footage `json:"footage"` // must be last; see recorded
	}
	for _, s := range scenes {
		data.Stories, data.Footage = append(data.Stories, s.story), append(data.Footage, s.footage)
	}
	encoded, err := json.Marshal(data)
	if err != nil {
		panic(err) // cannot happen: the data contains only strings, booleans and finite numbers
	}
	return console.Standalone("scenes/main.js", title, encoded)
}

// recorded matches the part of a page that differs between two recordings of the same code.
var recorded = regexp.MustCompile(`"footage":\[[^<]*`)

// Save writes the pages into a directory, which it creates if necessary, and returns the names of the files that it has written. It keeps a
// file that differs only in the details that depend on chance, so that a directory under version control changes only with the code.
func Save(pages map[string][]byte, dir string) (written []string, err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil { //nolint:gosec // for a web server
		return nil, fmt.Errorf("saving the scenes: %w", err)
	}
	for name, page := range pages {
		path := filepath.Join(dir, name)
		if old, err := os.ReadFile(path); err == nil && bytes.Equal(recorded.ReplaceAll(old, nil), recorded.ReplaceAll(page, nil)) {
			continue
		}
		if err := os.WriteFile(path, page, 0o644); err != nil { //nolint:gosec // for a web server
			return written, fmt.Errorf("saving the scenes: %w", err)
		}
		written = append(written, name)
	}
	return written, nil
}
