package browser

import (
	"crypto/sha256"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

//go:embed firefox/driver.js firefox/package.json firefox/package-lock.json
var firefoxFiles embed.FS

func firefoxCommand(t testing.TB, name, dir string, flags []string) *exec.Cmd {
	t.Helper()
	if len(flags) > 0 {
		t.Fatalf("this test needs Chromium, for the flags %q", flags)
	}
	path, err := exec.LookPath(name)
	if err != nil {
		t.Fatal(err)
	}
	return exec.Command("node", filepath.Join(installPuppeteer(t), "driver.js"), path, dir)
}

// installPuppeteer copies the directory firefox into bin, installs its packages there once, and returns the copy.
func installPuppeteer(t testing.TB) string {
	t.Helper()
	files, _ := fs.Sub(firefoxFiles, "firefox") // cannot fail: the name is valid
	lock, _ := fs.ReadFile(files, "package-lock.json")
	dir := filepath.Join(proc.Root(t), "bin", fmt.Sprintf("puppeteer-%.4x", sha256.Sum256(lock)))
	err := os.MkdirAll(dir, 0o750)
	for _, name := range []string{"driver.js", "package.json", "package-lock.json"} {
		content, _ := fs.ReadFile(files, name) // it is embedded
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	// npm writes this file last, so the installation is complete if the file exists.
	if _, err := os.Stat(filepath.Join(dir, "node_modules", ".package-lock.json")); err != nil {
		cmd := exec.Command("npm", "ci", "--omit=dev", "--no-audit", "--no-fund", "--ignore-scripts")
		cmd.Dir = dir
		proc.Run(t, cmd)
	}
	return dir
}

// firefox passes each call to the function with the same name in firefox/driver.js.
type firefox struct{ protocol *protocol }

func (f *firefox) call(method string, args ...any) error {
	return f.protocol.call("", method, args, nil)
}

func (f *firefox) open() error                        { return f.call("open") }
func (f *firefox) close()                             { _ = f.call("close") }
func (f *firefox) navigate(url string) error          { return f.call("navigate", url) }
func (f *firefox) resize(width, height int) error     { return f.call("resize", width, height) }
func (f *firefox) mouse(e mouseEvent) error           { return f.call("mouse", e) }
func (f *firefox) press(key string, shift bool) error { return f.call("press", key, shift) }
func (f *firefox) insert(text string) error           { return f.call("insert", text) }
func (f *firefox) paste() error                       { return f.call("paste") }
func (f *firefox) saveDownloads(dir string) error     { return f.call("saveDownloads", dir) }

// prefer changes nothing, because Firefox gets these preferences only at its start.
func (f *firefox) prefer(_, motion bool) error {
	if motion {
		return errors.New("this test needs Chromium, for pictures that move")
	}
	return nil
}

func (f *firefox) evaluate(expression string) (any, error) {
	var out struct {
		Value    any
		LeftPage bool
	}
	err := f.protocol.call("", "evaluate", []string{expression}, &out)
	if out.LeftPage {
		err = errLeftPage
	}
	return out.Value, err
}

func (f *firefox) screenshot() (png []byte, err error) {
	err = f.protocol.call("", "screenshot", nil, &png)
	return png, err
}

func (f *firefox) incidents() (all []incident) {
	for _, e := range f.protocol.events() {
		all = append(all, incident{URL: e.text("url"), Error: e.text("error")})
	}
	return all
}
