package console

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"html"
	"path"

	"github.com/upkeep-kv/upkeep/internal/lazyregexp"
)

// standalonePolicy allows only what a page without a server needs: its own scripts, styles and icon.
const standalonePolicy = "default-src 'none'; script-src 'unsafe-inline' data:; style-src 'unsafe-inline'; img-src data:"

var styles = []string{"style.css", "replication/replication.css", "scenes/scenes.css"}

// Standalone returns a page that needs no server and no network. It contains the module with the given path below page/, all modules that this
// one imports, and the style sheets. The module finds data, which must be JSON, in the element with the ID "data".
func Standalone(module, title string, data []byte) []byte {
	var page, escaped bytes.Buffer
	json.HTMLEscape(&escaped, data)
	imports, err := json.Marshal(map[string]any{"imports": modules(module)})
	if err != nil {
		panic(err) // cannot happen: the map contains only strings
	}
	fmt.Fprintf(&page, `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="%s">
<title>%s</title>
<link rel="icon" href="data:image/svg+xml;base64,%s">
<style>`, standalonePolicy, html.EscapeString(title), base64.StdEncoding.EncodeToString(read("icon.svg")))
	for _, name := range styles {
		page.Write(read(name))
	}
	fmt.Fprintf(&page, `</style>
<script type="application/json" id="data">%s</script>
<script type="importmap">%s</script>
<script type="module">import %q;</script>
`, escaped.Bytes(), imports, specifier(module))
	return page.Bytes()
}

// Modules in data: URLs cannot import relative paths. So each module has a name, which the import map translates into its data: URL.
func specifier(module string) string { return "upkeep/" + module }

var imported = lazyregexp.New(`(\bfrom\s*|\bimport\s*)"(\.[^"]+)"`)

// modules returns the data: URLs of a module and of all modules that it imports, by their names.
func modules(first string) map[string]string {
	found := map[string]string{}
	for open := []string{first}; len(open) > 0; open = open[1:] {
		module := open[0]
		if _, known := found[specifier(module)]; known {
			continue
		}
		text := imported.ReplaceAllFunc(read(module), func(line []byte) []byte {
			parts := imported.FindSubmatch(line)
			target := path.Join(path.Dir(module), string(parts[2]))
			open = append(open, target)
			return fmt.Appendf(nil, "%s%q", parts[1], specifier(target))
		})
		found[specifier(module)] = "data:text/javascript;base64," + base64.StdEncoding.EncodeToString(text)
	}
	return found
}

func read(name string) []byte {
	content, err := files.ReadFile("page/" + name)
	if err != nil {
		panic(err) // cannot happen: TestImports checks that all imported files are embedded
	}
	return content
}
