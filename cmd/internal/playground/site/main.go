// Site writes the static files of the playground. Run it in the root of the module:
//
//	go run ./cmd/internal/playground/site bin/playground
package main

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/server/console"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: go run ./cmd/internal/playground/site DIRECTORY")
		os.Exit(2)
	}
	if err := build(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "building the playground:", err)
		os.Exit(1)
	}
}

// site contains the files by their paths.
type site map[string][]byte

func build(dir string) error {
	s := site{}
	for _, add := range []func() error{s.addPages, s.addCourse, s.addProgram} {
		if err := add(); err != nil {
			return err
		}
	}
	for name, content := range s {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil { //nolint:gosec // a web server must be able to read the files
			return err
		}
		if err := os.WriteFile(path, content, 0o644); err != nil { //nolint:gosec // as above
			return err
		}
	}
	return nil
}

// addDir adds the files in the directory from, with the prefix before their names.
func (s site) addDir(prefix, from string) error {
	return fs.WalkDir(os.DirFS(from), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			s[prefix+name], err = os.ReadFile(filepath.Join(from, name))
		}
		return err
	})
}

// addPages adds the console, the scenes, and the page around them.
func (s site) addPages() error {
	// The page comes last, because it replaces the index of the console.
	for _, dir := range [][2]string{{"console/", "server/console/page"}, {"scenes/", "docs/scenes"}, {"", "cmd/internal/playground/site/page"}} {
		if err := s.addDir(dir[0], dir[1]); err != nil {
			return err
		}
	}
	for _, generated := range []string{"source.json", "saved.html"} {
		response := httptest.NewRecorder()
		console.Page(console.Settings{}).ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/"+generated, nil))
		s["console/"+generated] = response.Body.Bytes()
	}
	for name := range s {
		if strings.HasPrefix(name, "scenes/") {
			s[name] = append(s[name], `<meta name="playground" content="../index.html">`+"\n"...) // the scenes then link to their clusters
		}
	}
	var err error
	s["LICENSE"], err = os.ReadFile("LICENSE")
	return err
}

// contents is the file contents.json.
type contents struct {
	// Build identifies the program. A link leads to the same events only with the same program.
	Build  string `json:"build"`
	Layout layout `json:"layout"`
}

// addProgram adds the WebAssembly program, Go's code that loads it, and contents.json.
func (s site) addProgram() error {
	program, err := compile()
	if err != nil {
		return err
	}
	// The page decompresses the program, so that the web server needs no configuration.
	packed, layout := split(program)
	var compressed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&compressed, gzip.BestCompression) // the level is valid
	_, _ = w.Write(packed)                                         // cannot fail in memory
	_ = w.Close()
	s["program.gz"] = compressed.Bytes()

	root, err := goCommand("env", "GOROOT")
	if err != nil {
		return err
	}
	if s["wasm_exec.js"], err = os.ReadFile(filepath.Join(strings.TrimSpace(string(root)), "lib", "wasm", "wasm_exec.js")); err != nil {
		return err
	}
	// These scripts are the clock and the disk of the program, so the events depend on them, too.
	build := sha256.Sum256(slices.Concat(program, s["machine.js"], s["session.js"], s["disk.js"]))
	c := contents{Build: fmt.Sprintf("%.4x", build), Layout: layout}
	s["contents.json"], err = json.Marshal(c)
	return err
}
