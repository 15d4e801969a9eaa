package textfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDecode(t *testing.T) {
	for _, content := range []string{"aé\n", "\ufeffaé\n", "\xff\xfea\x00\xe9\x00\n\x00",
		"\xfe\xff\x00a\x00\xe9\x00\n"} {
		if text, err := Decode([]byte(content)); text != "aé\n" || err != nil {
			t.Errorf("%q: %q, %v", content, text, err)
		}
	}
}

func TestDocuments(t *testing.T) {
	for text, second := range map[string]int{
		"a: 007":                    0,
		"---\na: 007\n---\n# end\n": 0,
		"---\n---\na: 007\n...\n":   0,
		"a: 007\n\n---\nb: 1":       3,
		"a: 007\n---\nb: [":         2,
	} {
		d, err := ParseYAML(text, strings.ToLower)
		if err != nil || d.Fields["a"].Text != "007" || d.SecondDocument != second {
			t.Errorf("%q: %+v, %v", text, d, err)
		}
	}
	if _, err := ParseYAML("a: &a [*a, *a]", strings.ToLower); err == nil {
		t.Error("a value that contains itself was accepted")
	}
}

func TestAliasesInLargeFiles(t *testing.T) {
	padding := "\n# " + strings.Repeat("x", 1<<20)
	long := "a: &a " + strings.Repeat("x", 1<<19) + "\n"
	for name, text := range map[string]string{
		"a list in itself":    "a: &a [*a]" + padding,
		"a merge with itself": "a: &a {<<: *a}" + padding,
		"a long value":        long + "b: [" + strings.Repeat("*a,", 1000) + "]",
		"a long key":          long + "b: [" + strings.Repeat("{*a : 1},", 1000) + "]",
		"deep lists":          "a: " + strings.Repeat("[", 2*maxDepth) + strings.Repeat("]", 2*maxDepth),
	} {
		if _, err := ParseYAML(text, strings.ToLower); err == nil || !strings.Contains(err.Error(), "too many values") {
			t.Errorf("%s: %v", name, err)
		}
	}
	shared := "a: &a [/shop/, /prices/]\nb:\n" + strings.Repeat("- {read: *a, write: *a}\n", 10_000)
	if _, err := ParseYAML(shared, strings.ToLower); err != nil {
		t.Errorf("many uses of a short list: %v", err)
	}
	prefixes := strings.Repeat("/registry/apps.example.com/deployments/a/,", 80)
	user := "- {name: operator-000, password-file: /etc/upkeep/passwords/operator-000, read: *a}\n"
	if _, err := ParseYAML("a: &a ["+prefixes+"]\nb:\n"+strings.Repeat(user, 500), strings.ToLower); err != nil {
		t.Errorf("many uses of a long list: %v", err)
	}
}

func TestReadHasALimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	if content, err := Read(path, Settings); err != nil || len(content) != 1<<20 {
		t.Errorf("a file at the limit: %d bytes, %v", len(content), err)
	}
	if err := os.Truncate(path, 1<<20+1); err != nil {
		t.Fatal(err)
	}
	paths := []string{path}
	if _, err := os.Stat("/dev/zero"); err == nil { // like a pipe, it has no size
		paths = append(paths, "/dev/zero")
	}
	for _, path := range paths {
		if _, err := Read(path, Settings); err == nil || !strings.Contains(err.Error(), path+" is larger than 1 MiB") {
			t.Errorf("%s: %v", path, err)
		}
	}
}
