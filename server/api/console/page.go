package console

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"encoding/json"
	"io/fs"
	"net/http"
	"path"
	"time"
)

//go:embed page
var files embed.FS

// source contains the source code of the functions that process a put. TestSource generates it with -rewrite.
//
//go:embed source.json
var source []byte

// Settings contains the settings that the page reads from settings.json.
type Settings struct {
	// Control means that the API of each member N is at members/N/, and that the page can control the members' processes with
	// cluster/command.
	Control bool `json:"control"`
	// Version is the version of the program that serves the page. Members may run a later version.
	Version string `json:"version"`
	// Program is the name of upkeepctl in the command lines that the page shows.
	Program string `json:"program"`
	// Lab means that the page shows the panel of a lab, with its exercises. The server must provide the lab at the path
	// /lab.
	Lab bool `json:"lab"`
}

// policy allows only what the page itself needs. Browsers enforce it, so no key or value can run a script or load anything.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// Page returns a handler that serves the page at "/", and all its files.
func Page(s Settings) http.Handler {
	if s.Program == "" {
		s.Program = "upkeepctl"
	}
	settings, err := json.Marshal(s)
	if err != nil {
		panic(err) // cannot happen: the struct contains only strings and booleans
	}
	served := map[string]file{
		"/settings.json": newFile("settings.json", settings),
		"/source.json":   newFile("source.json", source),
		"/saved.html":    newFile("saved.html", Standalone("replication/saved.js", "Upkeep: a recording", []byte("null"))),
	}
	err = fs.WalkDir(files, "page", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := files.ReadFile(name)
		served[name[len("page"):]] = newFile(name, content)
		return err
	})
	if err != nil {
		panic(err) // cannot happen: the files are embedded
	}
	served["/"] = served["/index.html"]
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("X-Frame-Options", "DENY")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		f, ok := served[r.URL.Path]
		switch {
		case !ok:
			http.NotFound(w, r)
		case r.Method != http.MethodGet && r.Method != http.MethodHead:
			h.Set("Allow", "GET, HEAD")
			http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
		default:
			h.Set("Content-Type", f.kind)
			h.Set("ETag", f.tag)
			h.Set("Cache-Control", "no-cache") // browsers must check whether the file has changed
			http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(f.content))
		}
	})
}

type file struct {
	content   []byte
	kind, tag string
}

func newFile(name string, content []byte) file {
	// Package mime is not used, because it reads system files in which these types may be missing or different.
	kind := map[string]string{
		".html": "text/html; charset=utf-8", ".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8",
		".json": "application/json", ".svg": "image/svg+xml",
	}[path.Ext(name)]
	sum := sha256.Sum256(content)
	return file{content: content, kind: cmp.Or(kind, "text/plain; charset=utf-8"), tag: `"` + hex.EncodeToString(sum[:8]) + `"`}
}
