package shell

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

const mostScriptBytes = 32 << 10

func parse(text string) (*syntax.File, error) {
	if len(text) > mostScriptBytes {
		return nil, fmt.Errorf("the script has more than %d bytes; run it in parts", mostScriptBytes)
	}
	file, err := syntax.NewParser().Parse(strings.NewReader(text+"\n"), "")
	if err != nil {
		return nil, fmt.Errorf("syntax error at %w", err)
	}
	return file, nil
}

// read parses what the user has typed or pasted, and returns it as a script. more may be nil.
func read(ctx context.Context, text string, more func(context.Context) (string, error)) (string, *syntax.File, error) {
	if len(text) <= mostScriptBytes {
		text = withoutPrompts(strings.ReplaceAll(text, "\r\n", "\n"))
	}
	for more != nil && IsIncomplete(text) {
		line, err := more(ctx)
		if err != nil {
			break // the parser says what is missing
		}
		text += "\n" + line
	}
	file, err := parse(text)
	return text, file, err
}

// IsIncomplete reports whether the last command of a text continues in the next line.
func IsIncomplete(text string) bool {
	file, err := syntax.NewParser().Parse(strings.NewReader(text+"\n"), "")
	if err != nil {
		return syntax.IsIncomplete(err)
	}
	for node := range syntax.Preorder(file) {
		if r, ok := node.(*syntax.Redirect); ok && (r.Op == syntax.Hdoc || r.Op == syntax.DashHdoc) && !r.ClosePos.IsValid() {
			return true
		}
	}
	backslashes := len(text) - len(strings.TrimRight(text, `\`))
	return backslashes%2 == 1
}

// Prompted returns the commands of a text from a guide, which begin with "$ ". It drops all other lines, because they
// are prose or output.
func Prompted(text string) (commands []string) {
	before := "" // the lines before the first command
	for line := range strings.SplitSeq(strings.ReplaceAll(text, "\r\n", "\n"), "\n") {
		command, hasPrompt := strings.CutPrefix(strings.TrimLeft(line, " \t"), "$ ")
		switch last := len(commands) - 1; {
		case last >= 0 && IsIncomplete(commands[last]):
			commands[last] += "\n" + line
		case hasPrompt && (last >= 0 || !endsInHereDocument(before)):
			commands = append(commands, command)
		case last < 0:
			before += "\n" + line
		}
	}
	return commands
}

// withoutPrompts returns the commands of a text from a guide. Any other text stays as it is.
func withoutPrompts(text string) string {
	if commands := Prompted(text); commands != nil {
		return strings.Join(commands, "\n")
	}
	return text
}

// endsInHereDocument is stricter than IsIncomplete, which also holds for prose with an apostrophe.
func endsInHereDocument(text string) bool { return strings.Contains(text, "<<") && IsIncomplete(text) }

func sourceOf(text string, node syntax.Node) string {
	return text[node.Pos().Offset():min(node.End().Offset(), uint(len(text)))]
}

// Outline returns the words of each command in a script, and the variables that the script assigns to. It expands
// nothing, and removes only the quotes around a word, and the path to a client.
func Outline(text string) (commands [][]string, assigned []string, err error) {
	file, err := parse(text)
	if err != nil {
		return nil, nil, err
	}
	for node := range syntax.Preorder(file) {
		assigned = append(assigned, assignedBy(node)...)
		if call, ok := node.(*syntax.CallExpr); ok && len(call.Args) > 0 {
			var words []string
			for _, word := range call.Args {
				words = append(words, strings.Trim(sourceOf(text, word), `"'`))
			}
			words[0] = WithoutPath(words[0])
			commands = append(commands, words)
		}
	}
	return commands, assigned, nil
}

var clientPath = regexp.MustCompile(`^(?:.*[/\\])?(upkeepctl|etcdctl|etcdutl)(?:\.exe)?["']?$`)

// WithoutPath returns the name of a client for any path to it, such as bin/upkeepctl. Other words stay as they are.
func WithoutPath(word string) string { return clientPath.ReplaceAllString(word, "$1") }

// assignedBy returns the variables that a node itself assigns to.
func assignedBy(node syntax.Node) (names []string) {
	switch node := node.(type) {
	case *syntax.Assign:
		if node.Name != nil && !node.Naked {
			names = append(names, node.Name.Value)
		}
	case *syntax.WordIter:
		names = append(names, node.Name.Value)
	case *syntax.BinaryArithm:
		if word, ok := node.X.(*syntax.Word); ok && node.Op == syntax.Assgn {
			names = append(names, word.Lit())
		}
	case *syntax.CallExpr:
		if len(node.Args) > 0 && node.Args[0].Lit() == "read" {
			for _, word := range node.Args[1:] {
				names = append(names, word.Lit())
			}
		}
	}
	return names
}

// FirstWord returns the beginning of a line, up to a space or an operator.
func FirstWord(line string) string { return line[:strings.IndexAny(line+" ", " \t\n;&|<>")] }

// IsScript reports whether a line is meant for the shell, and is not an answer such as "true" or "for 5 seconds". It
// does not know the commands in a Config.
func IsScript(line string) bool {
	first := FirstWord(line)
	rest := line[len(first):]
	if tools()[first] != nil || clientPath.MatchString(first) || first == "$" ||
		rest != "" && slices.Contains(builtins, first) {
		return true
	}
	file, err := parse(line)
	if err != nil || len(file.Stmts) == 0 {
		return IsIncomplete(line) && opening.MatchString(line)
	}
	call, isSimple := file.Stmts[0].Cmd.(*syntax.CallExpr)
	if !isSimple {
		return rest != ""
	}
	return len(call.Assigns) > 0 || clientPath.MatchString(sourceOf(line, call.Args[0]))
}

// opening matches the first line of a loop, a condition, a function or an assignment.
var opening = regexp.MustCompile(` (do|then)$|; *(do|then) |^for (\w+ in |\(\()|^while (true|:|\[)|^\w+(=|\(\))`)

var needsNoQuotes = regexp.MustCompile(`^[\w./:,-]+$`)

// Join returns a command line with exactly these words.
func Join(words ...string) string {
	quoted := slices.Clone(words)
	for i, word := range words {
		if !needsNoQuotes.MatchString(word) {
			quoted[i] = "'" + strings.ReplaceAll(word, "'", `'"'"'`) + "'"
		}
	}
	return strings.Join(quoted, " ")
}
