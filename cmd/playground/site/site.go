// Package site builds the static files of the playground, for `upkeep learn --browser`.
package site

import (
	"bytes"
	"compress/gzip"
	"context"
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

	"github.com/upkeep-kv/upkeep/server/api/console"
)

// builder collects the files of the playground.
type builder struct {
	root  string            // the directory with the source of Upkeep
	files map[string][]byte // by their paths in the playground
}

// contentsFile is written last, so it shows that a directory is complete.
const contentsFile = "contents.json"

// IsIn reports whether dir contains the playground.
func IsIn(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, contentsFile))
	return err == nil
}

// Build writes the playground into dir. It needs Go, and the source of Upkeep in the directory root.
func Build(ctx context.Context, root, dir string) error {
	work, err := os.MkdirTemp("", "upkeep-playground-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	s := &builder{root: root, files: map[string][]byte{}}
	if err := s.leaveModuleCache(ctx, work); err != nil {
		return err
	}
	if err := s.addPages(); err != nil {
		return err
	}
	if err := s.addCourse(ctx); err != nil {
		return err
	}
	described, err := s.addProgram(ctx, work)
	if err != nil {
		return err
	}
	for name, content := range s.files {
		if err := write(filepath.Join(dir, name), content); err != nil {
			return err
		}
	}
	return write(filepath.Join(dir, contentsFile), described)
}

//nolint:gosec // a web server must be able to read the files
func write(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, content, 0o644)
}

// read returns a file of the source.
func (s *builder) read(name string) ([]byte, error) { return os.ReadFile(filepath.Join(s.root, name)) }

// addDir adds the files in the directory from, with the prefix before their names.
func (s *builder) addDir(prefix, from string) error {
	return fs.WalkDir(os.DirFS(filepath.Join(s.root, from)), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			s.files[prefix+name], err = s.read(filepath.Join(from, name))
		}
		return err
	})
}

// addPages adds the console, the scenes, and the page around them.
func (s *builder) addPages() error {
	// The page comes last, because it replaces the index of the console.
	for _, dir := range [][2]string{
		{"console/", "server/api/console/page"}, {"scenes/", "docs/scenes"}, {"", "cmd/playground/site/page"},
	} {
		if err := s.addDir(dir[0], dir[1]); err != nil {
			return err
		}
	}
	for _, generated := range []string{"source.json", "saved.html"} {
		response := httptest.NewRecorder()
		console.Page(console.Settings{}).ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/"+generated, nil))
		s.files["console/"+generated] = response.Body.Bytes()
	}
	for name := range s.files {
		if strings.HasPrefix(name, "scenes/") {
			// The scenes then link to their clusters.
			s.files[name] = append(s.files[name], `<meta name="playground" content="../index.html">`+"\n"...)
		}
	}
	var err error
	s.files["LICENSE"], err = s.read("LICENSE")
	return err
}

// contents describes the program, in contentsFile.
type contents struct {
	// Build identifies the program. A link leads to the same events only with the same program.
	Build  string `json:"build"`
	Layout layout `json:"layout"`
}

// addProgram adds the WebAssembly program and Go's code that loads it, and returns the text of contentsFile.
func (s *builder) addProgram(ctx context.Context, work string) ([]byte, error) {
	program, err := s.compile(ctx, work)
	if err != nil {
		return nil, err
	}
	// The page decompresses the program, so that the web server needs no configuration.
	packed, layout := split(program)
	var compressed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&compressed, gzip.BestCompression) // the level is valid
	_, _ = w.Write(packed)                                         // cannot fail in memory
	_ = w.Close()
	s.files["program.gz"] = compressed.Bytes()

	root, err := s.goCommand(ctx, "env", "GOROOT")
	if err != nil {
		return nil, err
	}
	loader := filepath.Join(strings.TrimSpace(string(root)), "lib", "wasm", "wasm_exec.js")
	if s.files["wasm_exec.js"], err = os.ReadFile(loader); err != nil {
		return nil, err
	}
	// These scripts are the clock and the disk of the program, so the events depend on them, too.
	build := sha256.Sum256(slices.Concat(program, s.files["machine.js"], s.files["session.js"], s.files["disk.js"]))
	return json.Marshal(contents{Build: fmt.Sprintf("%.4x", build), Layout: layout})
}
