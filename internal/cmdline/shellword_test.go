package cmdline

import "testing"

func TestQuote(t *testing.T) {
	for word, want := range map[string]string{
		"/a/b.crt": "/a/b.crt", "/a b": "'/a b'", "/it's": `'/it'\''s'`, "a\nb": "'a\nb'", "$x": "'$x'",
		"a|b": "'a|b'", "": "''",
	} {
		if got := ShellWord(word); got != want {
			t.Errorf("%s: %s, want %s", word, got, want)
		}
	}
}
