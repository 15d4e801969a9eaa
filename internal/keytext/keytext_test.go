package keytext

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"unicode/utf8"
)

func export(t *testing.T, isJSON bool, pairs ...Pair) string {
	t.Helper()
	var text bytes.Buffer
	w := NewWriter(&text, isJSON)
	for _, p := range pairs {
		if err := w.Write(p.Key, p.Value); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

func summary(pairs []Pair) string {
	var words []string
	for _, p := range pairs {
		words = append(words, fmt.Sprintf("%q=%q", p.Key, p.Value))
	}
	return strings.Join(words, " ")
}

func read(text, name string) (string, error) {
	pairs, err := Read(strings.NewReader(text), name)
	return summary(pairs), err
}

func FuzzRoundTrip(f *testing.F) {
	for _, s := range []string{
		"on", "No", "null", "~", "1.10", "007", "12:30", "<<", "=", "- a", "a: b", "# c", " a", "a ", "\n", "a\n",
		"a\nb", "a\nb\n", "a\n\nb\n\n", "a\n\n b\n", " a\nb", "a\r\nb", "\ta", "\x00", "\xff\xfe", "\x7f", "'", `"`,
		`\ufffd`, "!!binary YQ==", "&a", "*a", "a\n---\n...", "a\n" + exportBegins, "é", "\u0085", "\u2028", "\ufeff",
		"\ufffd", "\u00a0", "😀", "{", strings.Repeat("k", 3000), strings.Repeat("\xff", 1500),
	} {
		f.Add(s, s)
	}
	f.Fuzz(func(t *testing.T, key, value string) {
		if key == "" {
			return
		}
		pairs := []Pair{{Key: key, Value: value}, {Key: key + "x"}}
		texts := []string{export(t, false, pairs...)}
		if utf8.ValidString(key) && utf8.ValidString(value) {
			texts = append(texts, export(t, true, pairs...))
		}
		for _, text := range texts {
			for _, saved := range []string{text, "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n")} {
				if got, err := read(saved, "-"); err != nil || got != summary(pairs) {
					t.Errorf("%q gives %s and %v, want %s", saved, got, err, summary(pairs))
				}
			}
		}
	})
}

// refusals have their mistakes in line 2.
var refusals = map[string]string{
	"a: 1\na: 2": "already in line 1", "a: 1\n'a': 2": "already", "a: 1\n!!binary YQ==: 2": "already",
	"a: 1\nb:\n  c: 1": "flat", "a: 1\nb: [1]": "flat", "a: 1\nb:": "null", "a: 1\nb: null": "null",
	"a: 1\nb: #fff": "null", "a: 1\nb: &x 1": "anchors", "a: 1\nb: *x": "quote", "a: 1\n<<: 1": "anchors",
	"a: 1\nb: !!int 1": "tag", "a: 1\nb: !secret": "tag", "a: 1\n'': 1": "empty", "a: 1\n---\nb: 1": "second document",
	"a: 1\nb: !!binary '*'": "base64", "a: 1\nb: \xff": "UTF-8", "a: 1\nb: \x01": "control", "\n- a": "not a map",
	"a: 1\n\u00a0b: 1": "special space", "a: 1\nb: 'x\u0085y'": `\u0085`, "a: 1\nb: c: d": "not allowed",
	exportBegins + "\na: 1": "incomplete", "a: 1\nb: \"\\ud800\"": "Unicode",

	"{\"a\": 1,\n\"a\": 2}": "already", "{\n\"a\": {}}": "flat", "{\n\"a\": null}": "null", "{\n\"\": 1}": "empty",
	"{\n\"a\": \"\\ud800\"}": "Unicode", "{\n\"a\": \"\\\\ufffd\\ud800\"}": "Unicode", "{}\n{}": "after top-level",
	"{\n\"a\": 1 // one\n}": "invalid character", "{\n\"a\": 1": "unexpected end",
}

func TestRefusalsNameTheirLine(t *testing.T) {
	for text, want := range refusals {
		got, err := read(text, "-")
		if err == nil || !strings.HasPrefix(err.Error(), "line 2") || !strings.Contains(err.Error(), want) {
			t.Errorf("%q gives %s and %v, want line 2 and %q", text, got, err, want)
		}
	}
}

func TestValuesHaveNoTypes(t *testing.T) {
	for text, want := range map[string]string{
		"b: on\na: 1.10\nc: 007\nd: 2020-01-01\n---\n": `"a"="1.10" "b"="on" "c"="007" "d"="2020-01-01"`,
		"{a: 1_000}": `"a"="1_000"`,
		`{"a": 1.10, "b": true, "c": "\ud83d\ude00\/"}`: `"a"="1.10" "b"="true" "c"="😀/"`,
		"\xff\xfea\x00:\x00 \x001\x00":                  `"a"="1"`,
		export(t, false):                                "",
		export(t, true):                                 "",
	} {
		if got, err := read(text, "keys.yaml"); err != nil || got != want {
			t.Errorf("%q gives %s and %v, want %s", text, got, err, want)
		}
	}
}

func TestEachTruncatedExportIsRefused(t *testing.T) {
	for _, isJSON := range []bool{false, true} {
		text := strings.TrimSpace(export(t, isJSON, Pair{Key: "a", Value: "x\ny"}, Pair{Key: "b", Value: "z"}))
		for n := range len(text) {
			if got, err := read(text[:n], "-"); err == nil {
				t.Errorf("%q gives %s", text[:n], got)
			}
		}
	}
}

func TestJSONRefusesBytes(t *testing.T) {
	if err := NewWriter(io.Discard, true).Write("a", "\xff"); err == nil {
		t.Error("JSON has accepted a value that it cannot hold")
	}
}

func FuzzRead(f *testing.F) {
	for text := range refusals {
		f.Add(text)
	}
	f.Add("a: |\n  b\n? c\n: 'd'\n")
	f.Add(`{"a": "b", "c": 1e3}`)
	f.Fuzz(func(t *testing.T, text string) {
		pairs, err := Read(strings.NewReader(text), "-")
		if err != nil {
			if !strings.HasPrefix(err.Error(), "line ") {
				t.Errorf("the error lacks its line: %v", err)
			}
			return
		}
		if again, err := read(export(t, false, pairs...), "-"); err != nil || again != summary(pairs) {
			t.Errorf("%s becomes %s and %v", summary(pairs), again, err)
		}
	})
}
