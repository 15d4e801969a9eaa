package console

import (
	"crypto/sha256"
	"encoding/hex"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// TestVendored checks that the third-party modules are as published, except for the change described in vendor/README.md.
func TestVendored(t *testing.T) {
	for name, want := range map[string]string{
		"preact.js": "948b322c19f2fe6f0e9a8ba7f893fe5336666f2c731809f108dcefe4f8b84911",
		"hooks.js":  "b1db41409d81e5217de2ad204c9cbedb9f2c9d25e98938b08cfa43c75966a354",
		"htm.js":    "ab33dd3f38059b9be4d5f5350128eefb2356639c4e0bbe9d9e8b3ba75847e9e4",
	} {
		text, err := files.ReadFile("page/vendor/" + name)
		if err != nil {
			t.Fatal(err)
		}
		published := strings.Replace(string(text), `from"./preact.js"`, `from"preact"`, 1)
		if sum := sha256.Sum256([]byte(published)); hex.EncodeToString(sum[:]) != want {
			t.Errorf("%s has changed: its SHA-256 is %x", name, sum)
		}
	}
}

func get(handler http.Handler, method, path string, header ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, path, nil)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, r)
	return w
}

// TestPage: every file is served with a content type that browsers accept, and with the security policy. No other path is served.
func TestPage(t *testing.T) {
	page := Page(Settings{Control: true, Version: "1.2.3"})
	err := fs.WalkDir(files, "page", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		w := get(page, "GET", strings.TrimPrefix(name, "page"))
		kind := w.Header().Get("Content-Type")
		if w.Code != 200 || w.Header().Get("Content-Security-Policy") != policy || w.Header().Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s: %d %v", name, w.Code, w.Header())
		}
		if path.Ext(name) == ".mjs" {
			t.Errorf("nginx does not serve %s as JavaScript; its name must end in .js", name)
		}
		if (path.Ext(name) == ".js") != strings.HasPrefix(kind, "text/javascript") {
			t.Errorf("%s is served as %s", name, kind)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	index := get(page, "GET", "/")
	if !strings.Contains(index.Body.String(), "main.js") {
		t.Errorf("the page is %s", index.Body)
	}
	if again := get(page, "GET", "/", "If-None-Match", index.Header().Get("ETag")); again.Code != http.StatusNotModified {
		t.Errorf("an unchanged page is sent again: %d", again.Code)
	}
	if s := get(page, "GET", "/settings.json").Body.String(); s != `{"control":true,"version":"1.2.3","program":"upkeepctl","lab":false}` {
		t.Errorf("settings: %s", s)
	}
	for _, c := range []struct {
		method, path string
		want         int
	}{{"GET", "/none", 404}, {"GET", "/../page.go", 404}, {"GET", "/views", 404}, {"POST", "/", 405}} {
		if w := get(page, c.method, c.path); w.Code != c.want {
			t.Errorf("%s %s: %d, want %d", c.method, c.path, w.Code, c.want)
		}
	}
}

// TestImports: modules import only existing files, with paths that browsers can resolve.
func TestImports(t *testing.T) {
	imports := regexp.MustCompile(`(?m)(?:^import |^export |^} )[^;\n]*from "([^"]+)"`)
	err := fs.WalkDir(files, "page", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".js" {
			return err
		}
		text, err := files.ReadFile(name)
		for _, found := range imports.FindAllStringSubmatch(string(text), -1) {
			if _, missing := files.ReadFile(path.Join(path.Dir(name), found[1])); missing != nil || !strings.HasPrefix(found[1], ".") {
				t.Errorf("%s imports %s, which does not exist or is not a relative path", name, found[1])
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestEachKindOfTaskHasAName(t *testing.T) {
	view := get(Page(Settings{}), "GET", "/views/maintenance.js").Body.String()
	for kind, number := range schedulepb.Kind_value {
		if number != 0 && !strings.Contains(view, " "+kind+`: "`) {
			t.Errorf("the Maintenance view has no name for %s", kind)
		}
	}
}
