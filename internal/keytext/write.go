package keytext

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// These comments enclose an export in YAML, because the first part of a map would be a valid map, too.
const (
	exportBegins = "# Exported by upkeepctl"
	exportEnds   = "# End of the export."
)

// maxPlainKey is below the 1024 characters from which YAML needs a question mark before a key.
const maxPlainKey = 1000

// Writer writes a map, pair by pair. The text is valid only after Close.
type Writer struct {
	out    *bufio.Writer // keeps its first error
	isJSON bool
	pairs  int
}

// NewWriter returns a writer of YAML, or of JSON.
func NewWriter(out io.Writer, isJSON bool) *Writer {
	w := &Writer{out: bufio.NewWriterSize(out, 64<<10), isJSON: isJSON}
	if isJSON {
		fmt.Fprint(w.out, "{")
	} else {
		fmt.Fprintln(w.out, exportBegins)
	}
	return w
}

// Write adds a pair. JSON can only hold UTF-8.
func (w *Writer) Write(key, value string) (err error) {
	w.pairs++
	switch {
	case !w.isJSON:
		_, err = w.out.WriteString(yamlEntry(key, value))
	case !utf8.ValidString(key) || !utf8.ValidString(value):
		err = fmt.Errorf("JSON cannot hold the key %q, because it or its value is not UTF-8; use YAML", key)
	case w.pairs == 1:
		_, err = fmt.Fprintf(w.out, "\n  %s: %s", jsonString(key), jsonString(value))
	default:
		_, err = fmt.Fprintf(w.out, ",\n  %s: %s", jsonString(key), jsonString(value))
	}
	return err
}

// Close ends the map.
func (w *Writer) Close() error {
	if w.isJSON {
		fmt.Fprintln(w.out, "\n}")
	} else {
		fmt.Fprintln(w.out, exportEnds)
	}
	return w.out.Flush()
}

func jsonString(s string) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(s) // cannot fail for a string
	return strings.TrimSuffix(text.String(), "\n")
}

func yamlEntry(key, value string) string {
	key = yamlScalar(key)
	if len(key) > maxPlainKey {
		key = "? " + key + "\n"
	}
	body, hasEnd := strings.CutSuffix(value, "\n")
	if !suitsBlock(body) {
		return key + ": " + yamlScalar(value) + "\n"
	}
	var entry strings.Builder
	entry.WriteString(key + ": |")
	if !hasEnd {
		entry.WriteString("-")
	}
	for line := range strings.SplitSeq(body, "\n") {
		entry.WriteString(strings.TrimRight("\n  "+line, " "))
	}
	return entry.String() + "\n"
}

// suitsBlock reports whether a text has several lines, and survives an editor that removes spaces at their ends.
func suitsBlock(body string) bool {
	return strings.Contains(body, "\n") && body == strings.TrimSpace(body) && !strings.Contains(body, " \n") &&
		utf8.ValidString(body) && isPrintable(strings.ReplaceAll(body, "\n", ""))
}

func yamlScalar(s string) string {
	switch {
	case isWord(s):
		return s
	case !utf8.ValidString(s):
		return "!!binary " + base64.StdEncoding.EncodeToString([]byte(s))
	case !isPrintable(s):
		return strconv.Quote(s) // for valid UTF-8, YAML has all escapes of Go
	case strings.ContainsAny(s, `"\`):
		return "'" + strings.ReplaceAll(s, "'", "''") + "'"
	}
	return `"` + s + `"`
}

// typedWords are booleans or null in some version of YAML.
var typedWords = []string{"y", "n", "yes", "no", "on", "off", "true", "false", "null"}

// isWord reports whether every reader of YAML takes s for text, even without quotes.
func isWord(s string) bool {
	for i, c := range []byte(s) {
		mayBegin := ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') || c == '/'
		mayFollow := ('0' <= c && c <= '9') || c == '_' || c == '.' || c == '-'
		if !mayBegin && (i == 0 || !mayFollow) {
			return false
		}
	}
	return s != "" && !slices.ContainsFunc(typedWords, func(word string) bool { return strings.EqualFold(word, s) })
}

func isPrintable(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return !strconv.IsPrint(r) })
}
