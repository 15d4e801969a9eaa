package command

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
)

// printedCommand matches a command in a message, including its backquotes.
var printedCommand = regexp.MustCompile("`(?:upkeepctl|etcdctl) [^`\n]*`")

// onlyLogged matches the files whose messages end a start or the process, and never reach upkeepctl.
var onlyLogged = regexp.MustCompile(`server/(config|cluster/(boot|selfcheck|joining|responder))/|initial_check`)

// Each command in a message of a member or of upkeepctl follows the rules of package cmdline, and has only subcommands
// and flags that exist. With -v, the test lists them.
func TestCommandsInMessages(t *testing.T) {
	var names []string
	for _, cmd := range Root().Commands() {
		names = append(names, cmd.Name())
	}
	unmarked := regexp.MustCompile("\\bupkeepctl (--|%s)|(\\bupkeepctl |[Rr]un `)(" + strings.Join(names, "|") + `)\b`)
	found := 0
	for _, dir := range []string{"backend", "cmd/upkeepctl", "mvcc", "quota", "raftnode", "server", "snapshot"} {
		eachMessage(t, filepath.Join("../../..", dir), func(at token.Position, text string, logged bool) {
			for _, command := range printedCommand.FindAllString(text, -1) {
				found++
				t.Logf("%v: %s", at, command)
				if problem := problemOfCommand(command); problem != "" {
					t.Errorf("%v: %s: %s", at, command, problem)
				}
			}
			completed := cmdline.Connection{"--cert=c"}.Complete(text)
			lacksMark := strings.Contains(completed, "without your connection flags")
			if lacksMark && !logged && !onlyLogged.MatchString(filepath.ToSlash(at.Filename)) {
				t.Errorf("%v: build the command with cmdline.Ctl, which marks it: %s", at, text)
			}
			if unmarked.MatchString(printedCommand.ReplaceAllString(text, "")) {
				t.Errorf("%v: a command lacks its program or its backquotes: %s", at, text)
			}
		})
	}
	if t.Logf("%d commands", found); found < 50 {
		t.Error("the search misses commands")
	}
}

var (
	textVerb    = regexp.MustCompile(`%(\[\d\])?[sqv]`)
	placeholder = regexp.MustCompile(`%[dx]|\b[A-Z]+\b`)
)

func problemOfCommand(command string) string {
	if textVerb.MatchString(command) {
		return "build it with cmdline.Ctl, which quotes the text"
	}
	words := strings.Fields(placeholder.ReplaceAllString(strings.Trim(command, "`"), "0"))
	cmd, rest, err := Root().Find(words[1:])
	if err == nil {
		cmd.InitDefaultHelpFlag()
		err = cmd.ParseFlags(rest) // a flag without its value would take the next one for it
	}
	switch {
	case err != nil:
		return err.Error()
	case cmd.HasSubCommands() && cmd.Flags().NArg() > 0:
		return "there is no such subcommand"
	}
	return ""
}

var logMethod = regexp.MustCompile(`(?i)log(ger)?\.(Info|Warn|Error)$`)

// eachMessage visits the strings in the product's code below dir, except for help texts.
func eachMessage(t *testing.T, dir string, visit func(at token.Position, text string, logged bool)) {
	files := token.NewFileSet()
	seen := map[ast.Node]bool{} // the parts of a message that was visited
	var logCall ast.Node        // the latest call of a logger
	inspect := func(n ast.Node) bool {
		if call, ok := n.(*ast.CallExpr); ok && logMethod.MatchString(types.ExprString(call.Fun)) {
			logCall = n
		}
		if field, ok := n.(*ast.KeyValueExpr); ok {
			key, _ := field.Key.(*ast.Ident)
			return key == nil || (key.Name != "Long" && key.Name != "Example")
		}
		text, ok := messageOf(n)
		if ok && !seen[n] {
			visit(files.Position(n.Pos()), text, logCall != nil && logCall.Pos() < n.Pos() && n.End() < logCall.End())
		}
		if sum, isSum := n.(*ast.BinaryExpr); ok && isSum {
			seen[sum.X], seen[sum.Y] = true, true
		}
		return true
	}
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err == nil {
			ast.Inspect(file, inspect)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// messageOf returns the text of a string, a sum with a string, or a call of cmdline.Ctl. In a sum, %s stands for any
// other operand. In a call, TEXT does.
func messageOf(n ast.Node) (text string, ok bool) {
	switch n := n.(type) {
	case *ast.BasicLit:
		text, err := strconv.Unquote(n.Value)
		return text, err == nil
	case *ast.BinaryExpr:
		left, isLeft := messageOf(n.X)
		right, isRight := messageOf(n.Y)
		return left + right, n.Op == token.ADD && (isLeft || isRight)
	case *ast.CallExpr:
		if name, _ := n.Fun.(*ast.SelectorExpr); name == nil || name.Sel.Name != "Ctl" {
			break
		}
		var words []string
		for _, argument := range n.Args {
			if word, fixed := messageOf(argument); fixed {
				words = append(words, word)
			} else if !n.Ellipsis.IsValid() {
				words = append(words, "TEXT")
			}
		}
		return cmdline.Ctl(strings.Join(words, " ")), true
	}
	return "%s", false
}
