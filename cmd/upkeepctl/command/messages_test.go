package command

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
)

// Each command in a message of a member or of upkeepctl follows the rules of package cmdline, and has only subcommands
// and flags that exist. With -v, the test lists them.
func TestCommandsInMessages(t *testing.T) {
	var names []string
	for _, cmd := range Root().Commands() {
		names = append(names, cmd.Name())
	}
	commands := regexp.MustCompile(cmdline.Pattern)
	unmarked := regexp.MustCompile("\\bupkeepctl (--|%s)|(\\bupkeepctl |[Rr]un `)(" + strings.Join(names, "|") + `)\b`)
	found := 0
	for _, dir := range []string{"backend", "cmd/upkeepctl", "mvcc", "quota", "raftnode", "server", "snapshot"} {
		eachMessage(t, filepath.Join("../../..", dir), func(at token.Position, text string) {
			for _, command := range commands.FindAllString(text, -1) {
				found++
				t.Logf("%v: %s", at, command)
				if problem := problemOfCommand(command); problem != "" {
					t.Errorf("%v: %s: %s", at, command, problem)
				}
			}
			if unmarked.MatchString(commands.ReplaceAllString(text, "")) {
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

// eachMessage visits the strings in the product's code below dir, except for help texts.
func eachMessage(t *testing.T, dir string, visit func(token.Position, string)) {
	files := token.NewFileSet()
	seen := map[ast.Node]bool{} // the parts of a message that was visited
	inspect := func(n ast.Node) bool {
		if field, ok := n.(*ast.KeyValueExpr); ok {
			key, _ := field.Key.(*ast.Ident)
			return key == nil || (key.Name != "Long" && key.Name != "Example")
		}
		text, ok := messageOf(n)
		if ok && !seen[n] {
			visit(files.Position(n.Pos()), text)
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
		text = "`upkeepctl"
		for _, argument := range n.Args {
			if word, fixed := messageOf(argument); fixed {
				text += " " + word
			} else if !n.Ellipsis.IsValid() {
				text += " TEXT"
			}
		}
		return text + "`", true
	}
	return "%s", false
}
