package learn

import (
	"archive/zip"
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/course/etcdsource"
	"github.com/upkeep-kv/upkeep/course/lab"
)

// TestCode: `code N` prints our function and etcd's, which it downloads once. If the download fails, the link remains.
func TestCode(t *testing.T) {
	l, err := lab.Parse("code.md", "# Code\n\n## Answer\n\nOne?\n\nanswer: 1\nelse: No.\nwhy: Yes.\n\n## Files\n\n"+
		"- pairOf in cmd/upkeep/learn/code.go: pairs\n- nameOf in cmd/upkeep/learn/code.go: names\n"+
		"- etcd store.put in server/store.go: puts\n")
	if err != nil {
		t.Fatal(err)
	}
	session := lab.NewSession(l, 0, nil, false)
	session.Source = sourceOf
	if err := session.Skip(t.Context()); err != nil {
		t.Fatal(err)
	}
	proxy := t.TempDir()
	for name, value := range map[string]string{
		"GOMODCACHE": t.TempDir(), "GOFLAGS": "-modcacherw", "GOSUMDB": "off", "GONOPROXY": "none", "GOPROXY": "file://" + filepath.ToSlash(proxy),
	} {
		t.Setenv(name, value)
	}
	expect := func(number, want string) {
		t.Helper()
		var out strings.Builder
		(&terminal{session: session, out: &out, style: style{width: mostColumns}}).code(t.Context(), number)
		if !regexp.MustCompile("(?s)" + want).MatchString(out.String()) {
			t.Errorf("code %s does not match %s:\n%s", number, want, out.String())
		}
	}
	const theirs = `\n\nfunc \(s \*store\) put\(\) \{\}\n$`
	expect("1", `func pairOf.*https://github.com/etcd-io/etcd/blob/v3[.\d]+/server/store.go\n.*The download has failed`)
	publish(t, proxy, "server/store.go", "package server\n\nfunc (s *store) put() {}\n")
	expect("1", `func pairOf.*Downloading [^\n]*`+theirs)
	expect("3", `func pairOf.*/server/store.go`+theirs)
	expect("2", `^\nUpkeep: nameOf.*f.Path\n}\n$`)
	expect("4", `from 1 to 3`)
}

// publish puts a module that consists of one file into the directory of a module proxy.
func publish(t *testing.T, proxy, name, text string) {
	f, _ := etcdsource.Find(name)
	path, version, _ := strings.Cut(f.Module(), "@")
	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	file, _ := w.Create(f.Module() + "/" + f.Path) // writes to memory cannot fail
	_, _ = file.Write([]byte(text))
	_ = w.Close()
	dir := filepath.Join(proxy, path, "@v")
	if err := os.MkdirAll(dir, 0o750); err != nil {
		t.Fatal(err)
	}
	for ext, content := range map[string]string{".info": `{"Version":"` + version + `"}`, ".mod": "module " + path + "\n", ".zip": archive.String()} {
		if err := os.WriteFile(filepath.Join(dir, version+ext), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
