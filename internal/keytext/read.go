package keytext

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"

	"github.com/upkeep-kv/upkeep/internal/textfile"
)

// MaxBytes limits a text, because the parser needs about ten times its size in memory.
const MaxBytes = 256 << 20

// Pair is an entry of the map.
type Pair struct {
	Key, Value string
	line       int
}

// HasExtension reports whether a file is named like YAML or JSON.
func HasExtension(name string) bool {
	return slices.Contains([]string{".yaml", ".yml", ".json"}, extension(name))
}

func extension(name string) string { return strings.ToLower(filepath.Ext(name)) }

// Read returns the pairs of a text, ordered by key. The extension of name selects the format. Without one, a text that
// begins with a brace is JSON.
func Read(in io.Reader, name string) ([]Pair, error) {
	content, err := io.ReadAll(io.LimitReader(in, MaxBytes+1))
	if err != nil {
		return nil, err
	}
	if len(content) > MaxBytes {
		return nil, fmt.Errorf("the text is larger than %d MiB; split it, or use a snapshot", MaxBytes>>20)
	}
	text, err := textfile.Decode(content)
	if err != nil {
		return nil, err
	}
	// A mistake in JSON is often valid YAML with another meaning, and YAML lacks some escapes of JSON.
	hasBrace := strings.HasPrefix(strings.TrimSpace(text), "{")
	parse := parseYAML
	if extension(name) == ".json" || (hasBrace && (!HasExtension(name) || json.Valid([]byte(text)))) {
		parse = parseJSON
	}
	pairs, err := parse(text)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(pairs, func(a, b Pair) int { return cmp.Or(strings.Compare(a.Key, b.Key), a.line-b.line) })
	for i, p := range pairs {
		if p.Key == "" {
			return nil, fmt.Errorf("line %d: the key is empty", p.line)
		}
		if i > 0 && p.Key == pairs[i-1].Key {
			return nil, fmt.Errorf("line %d: the key %q is already in line %d", p.line, p.Key, pairs[i-1].line)
		}
	}
	return pairs, nil
}

var (
	errNotMap = errors.New("this is not a map of keys to values, such as `app/port: 8080` or `{\"app/port\": 8080}`")
	errNested = errors.New("the map must be flat; write whole keys such as app/port, and quote lists and maps")
	errNull   = errors.New(`a key or a value is missing or null; write "" for empty text, or quote it`)
)

func atLine(line int, err error) error { return fmt.Errorf("line %d: %w", line, err) }

func lineAt(text string, offset int) int { return 1 + strings.Count(text[:offset], "\n") }

func parseYAML(text string) ([]Pair, error) {
	exports := countLines(text, exportBegins)
	if exports > countLines(text, exportEnds) {
		return nil, atLine(lineAt(text, len(text)), fmt.Errorf("the export is incomplete, because the line %q is "+
			"missing; if you have removed it, remove the first line, too", exportEnds))
	}
	if at := strings.IndexAny(text, "\u0085\u2028\u2029\ufeff"); at >= 0 {
		return nil, atLine(lineAt(text, at), fmt.Errorf("readers of YAML differ about the character %+q; remove it, "+
			"or write this escape in double quotes", string([]rune(text[at:min(len(text), at+3)])[0])))
	}
	root, err := onlyDocument(text)
	switch {
	case err != nil:
		return nil, err
	case root == nil && exports > 0:
		return nil, nil
	case root == nil: // most likely, the program before a pipe has failed
		return nil, atLine(1, errors.New("the text is empty; for no keys, write {}"))
	case root.Kind != yaml.MappingNode || root.Tag != "!!map":
		return nil, atLine(root.Line, errNotMap)
	}
	pairs := make([]Pair, 0, len(root.Content)/2)
	for entry := range slices.Chunk(root.Content, 2) {
		key, keyErr := scalar(entry[0])
		value, err := scalar(entry[1])
		if err = cmp.Or(keyErr, err); err != nil {
			return nil, atLine(entry[0].Line, err)
		}
		pairs = append(pairs, Pair{key, value, entry[0].Line})
	}
	return pairs, nil
}

// countLines returns the number of lines that begin with a prefix.
func countLines(text, prefix string) int {
	n := strings.Count(text, "\n"+prefix)
	if strings.HasPrefix(text, prefix) {
		n++
	}
	return n
}

// onlyDocument returns the content of the only document that has any, or nil.
func onlyDocument(text string) (root *yaml.Node, err error) {
	for in := yaml.NewDecoder(strings.NewReader(text)); ; {
		var document yaml.Node
		switch err := in.Decode(&document); {
		case errors.Is(err, io.EOF):
			return root, nil
		case err != nil:
			return nil, syntaxError(text, err)
		case document.Content[0].Tag == "!!null" && document.Content[0].Value == "":
		case root != nil:
			return nil, atLine(document.Line, errors.New("a second document begins; merge it into the first one"))
		default:
			root = document.Content[0]
		}
	}
}

// syntaxError adds the line to the errors of the parser that lack it.
func syntaxError(text string, err error) error {
	message := strings.TrimPrefix(err.Error(), "yaml: ")
	at := 0
	if anchor, ok := strings.CutPrefix(message, "unknown anchor '"); ok {
		name, _, _ := strings.Cut(anchor, "'")
		at = strings.Index(text, "*"+name)
		message = "quote text that begins with *"
	} else if strings.HasPrefix(message, "control characters") {
		at = strings.IndexFunc(text, func(r rune) bool {
			return (unicode.IsControl(r) && !strings.ContainsRune("\t\r\n", r)) || r == 0xfffe || r == 0xffff
		})
	} else if strings.HasPrefix(message, "line ") {
		return errors.New(message)
	}
	return atLine(lineAt(text, max(0, at)), errors.New(message))
}

func scalar(n *yaml.Node) (string, error) {
	tagged := n.Style&yaml.TaggedStyle != 0
	switch {
	case n.Kind == yaml.AliasNode || n.Anchor != "" || n.Tag == "!!merge":
		return "", errors.New("anchors are not supported; quote text that begins with &, * or <<")
	case n.Kind != yaml.ScalarNode:
		return "", errNested
	case n.Tag == "!!null":
		return "", errNull
	case n.Tag == "!!binary":
		value, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(n.Value), ""))
		return string(value), err
	case tagged && n.Tag != "!!str":
		return "", fmt.Errorf("the tag %s is not supported; quote text that has ! at its start", n.Tag)
	case n.Style == 0 && strings.ContainsFunc(n.Value, isSpecialSpace):
		return "", fmt.Errorf("%+q has a special space; type an ordinary one, or quote the text", n.Value)
	}
	return n.Value, nil
}

// isSpecialSpace reports whether a character looks like a space or like nothing, but is a letter for YAML.
func isSpecialSpace(r rune) bool {
	return r > unicode.MaxASCII && (unicode.Is(unicode.Zs, r) || r == '\u200b' || r == '\u2060')
}

func parseJSON(text string) (pairs []Pair, err error) {
	var skipped json.RawMessage
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal([]byte(text), &skipped)); ok {
		return nil, atLine(lineAt(text, max(0, int(syntax.Offset)-1)), syntax)
	}
	in := jsonReader{text: text, tokens: json.NewDecoder(strings.NewReader(text)), line: 1}
	in.tokens.UseNumber()
	if open, _ := in.token(); open != json.Delim('{') {
		return nil, atLine(in.line, errNotMap)
	}
	for in.tokens.More() {
		key, keyErr := in.scalar()
		line := in.line
		value, err := in.scalar()
		if err = cmp.Or(keyErr, err); err != nil {
			return nil, atLine(line, err)
		}
		pairs = append(pairs, Pair{key, value, line})
	}
	return pairs, nil
}

// jsonReader reads valid JSON.
type jsonReader struct {
	text   string
	tokens *json.Decoder
	offset int // the end of the last token
	line   int // of offset
}

// token returns the next token, and the text since the previous one.
func (r *jsonReader) token() (json.Token, string) {
	token, _ := r.tokens.Token() // the text is valid
	written := r.text[r.offset:r.tokens.InputOffset()]
	r.offset += len(written)
	r.line += strings.Count(written, "\n")
	return token, written
}

func (r *jsonReader) scalar() (string, error) {
	token, written := r.token()
	switch token := token.(type) {
	case nil:
		return "", errNull
	case json.Delim:
		return "", errNested
	case string:
		// The decoder turns half of a surrogate pair into U+FFFD.
		if n := strings.Count(token, "\ufffd"); n > 0 && n > countReplacements(written) {
			return "", errors.New("this is not valid Unicode; for bytes, use !!binary in YAML")
		}
		return token, nil
	}
	return fmt.Sprint(token), nil
}

// countReplacements returns how often U+FFFD is written in JSON, as itself or as an escape.
func countReplacements(written string) int {
	escapes := strings.ToLower(strings.ReplaceAll(written, `\\`, " "))
	return strings.Count(written, "\ufffd") + strings.Count(escapes, `\ufffd`)
}
