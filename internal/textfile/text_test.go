package textfile

import (
	"strings"
	"testing"
)

func TestDecode(t *testing.T) {
	for _, content := range []string{"aé\n", "\ufeffaé\n", "\xff\xfea\x00\xe9\x00\n\x00", "\xfe\xff\x00a\x00\xe9\x00\n", "a\x00\xe9\x00\n\x00", "\x00a\x00\xe9\x00\n"} {
		if text, err := Decode([]byte(content)); text != "aé\n" || err != nil {
			t.Errorf("%q: %q, %v", content, text, err)
		}
	}
	for _, content := range []string{"a\r\n\xe9", "\ufeffa\n\xe9", "ab\n\x00", "\xff\xfea\x00\n\x00m2\n"} {
		if text, err := Decode([]byte(content)); err == nil || !strings.HasPrefix(err.Error(), "line 2: ") {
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
