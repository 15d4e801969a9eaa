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

func TestDecodeRefusesWhatCouldBeMisread(t *testing.T) {
	const encoding = ": the text is neither UTF-8"
	for name, c := range map[string]struct{ content, want string }{
		"Latin-1":                     {"a\r\n\xe9", "line 2" + encoding},
		"Latin-1 after a mark":        {"\ufeffa\n\xe9", "line 2" + encoding},
		"UTF-16 without a mark":       {"a\x00\n\x00", "line 1" + encoding},
		"big-endian without a mark":   {"\x00a\x00\n", "line 1" + encoding},
		"UTF-32":                      {"\xff\xfe\x00\x00a\x00\x00\x00", "line 1" + encoding},
		"truncated UTF-16":            {"\xff\xfea\x00\n\x00b", "line 2" + encoding},
		"half of a surrogate pair":    {"\xff\xfea\x00\x00\xd8", "line 1" + encoding},
		"UTF-8 appended to UTF-16":    {"\xff\xfea\x00\n\x00m2\n", "line 2" + encoding},
		"the line ends of an old Mac": {"a\n# b\rc\r", "line 2 ends with only a carriage return"},
	} {
		if text, err := Decode([]byte(c.content)); err == nil || !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%s: %q, %v", name, text, err)
		}
	}
	const valid = "# M\ufffdnchen\r\r\n" // after two careless conversions
	if text, err := Decode([]byte(valid)); text != valid || err != nil {
		t.Errorf("%q, %v", text, err)
	}
}

func TestPasswordIsKeptOrRefused(t *testing.T) {
	for content, want := range map[string]string{
		" a\u00a0b\t\n":               " a\u00a0b\t",
		"\ufeffpw\r\n":                "pw",
		"\xff\xfep\x00\xfc\x00\n\x00": "pü",
		"caf\xe9\n":                   "caf\xe9",
		"\ufeffcaf\xe9":               "caf\xe9",
		"\x81\r\x17":                  "\x81\r\x17",
	} {
		if got, err := Password([]byte(content)); got != want || err != nil {
			t.Errorf("%q: %q, %v", content, got, err)
		}
	}
	for content, want := range map[string]string{
		"p\x00w\x00":                 "UTF-16 without a byte order mark",
		"\x00p\x00w\x00\n":           "UTF-16 without a byte order mark",
		"\xff\xfep\x00w":             "truncated or invalid UTF-16",
		"\xfe\xff\x00p\xd8\x00":      "truncated or invalid UTF-16",
		"\xff\xfe\xff\xfep\x00w\x00": "a surplus byte order mark",
	} {
		if got, err := Password([]byte(content)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %q, %v", content, got, err)
		}
	}
}

func TestBlanksInYAML(t *testing.T) {
	for text, want := range map[string]string{
		"a:\n\u00a0\u00a0b: 1": "line 2 has a special space",
		"a:\u00a01":            "line 1 has a special space",
		"a:\n\u3000b: 1":       "line 2 has a special space, U+3000",
		"a:\n\u2002b: 1":       "line 2 has a special space, U+2002",
		"a:\n\u200b b: 1":      "line 2 has a special space, U+200B",
		"a: /data\u00a0# SSD":  "line 1 has a special space",
		"a: [/b/,\u00a0/c/]":   "line 1 has a special space",
		"a: '/my\u00a0data'":   "line 1 has a special space",
		"a:\n\tb: 1":           "line 2 is indented with a tab",
		"a:\n  b: 1\n  \tc: 1": "line 3 is indented with a tab",
	} {
		if d, err := ParseYAML(text, strings.ToLower); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %+v, %v", text, d, err)
		}
	}
	for text, want := range map[string]string{
		"# 8\u00a0GiB\na: b # 8\u00a0GiB": "b",
		`a: "b\u00a0c"`:                   "b\u00a0c",
		"{\n\t\"a\":\t\"b\"\n}":           "b",
	} {
		if d, err := ParseYAML(text, strings.ToLower); err != nil || d.Fields["a"].Text != want {
			t.Errorf("%q: %+v, %v", text, d, err)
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
