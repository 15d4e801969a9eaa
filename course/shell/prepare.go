package shell

import (
	"context"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/interp"
	"mvdan.cc/sh/v3/syntax"
)

// refreshCommand sets the variables in its arguments from Config.Variable, and keeps $?. An argument NAME=
// announces that the script assigns to the variable.
const refreshCommand = ":refresh"

// givenPrefix begins the name of a mark, which is 1 while a variable has its value from the configuration. The mark is
// a variable, too, so a subshell changes only its own copy.
const givenPrefix = "_given_"

// prepare inserts refreshCommand before each statement that uses a variable of the configuration. It also inserts it
// into each loop, so that even a loop without commands counts towards mostCommands.
func (s *Shell) prepare(root syntax.Node) {
	nodes := slices.Collect(syntax.Preorder(root))
	for _, node := range nodes {
		switch node := node.(type) {
		case *syntax.FuncDecl:
			s.defined.Store(node.Name.Value, true)
		case *syntax.CallExpr: // the expansion would remove the backslashes from a path on Windows
			if len(node.Args) > 0 && clientPath.MatchString(node.Args[0].Lit()) {
				node.Args[0].Parts = []syntax.WordPart{&syntax.Lit{Value: WithoutPath(node.Args[0].Lit())}}
			}
		case *syntax.WhileClause:
			node.Do = slices.Insert(node.Do, 0, refreshing(nil))
		case *syntax.ForClause:
			node.Do = slices.Insert(node.Do, 0, refreshing(nil))
			if _, counts := node.Loop.(*syntax.CStyleLoop); counts {
				// Unlike bash, the interpreter would end such a loop if its last command fails.
				node.Do = append(node.Do, statementOf(":"))
			}
		case *syntax.Stmt:
			if names := s.givenVariables(node); len(names) > 0 {
				inner := *node
				inner.Background = false
				block := &syntax.Block{Stmts: []*syntax.Stmt{refreshing(names), &inner}}
				*node = syntax.Stmt{Position: node.Position, Background: node.Background, Cmd: block}
			}
		}
	}
}

// givenVariables returns the arguments of refreshCommand for a statement, apart from nested statements.
func (s *Shell) givenVariables(statement *syntax.Stmt) []string {
	var used, assigned []string
	syntax.Walk(statement, func(node syntax.Node) bool {
		if name, ok := node.(*syntax.Lit); ok && s.isGiven(name.Value) {
			used = append(used, name.Value)
		}
		_, isAssign := node.(*syntax.Assign)
		for _, name := range assignedBy(node) {
			if s.isGiven(name) && !(isAssign && assignsBriefly(statement.Cmd)) {
				assigned = append(assigned, name+"=")
			}
		}
		nested, isStatement := node.(*syntax.Stmt)
		return !isStatement || nested == statement
	})
	return append(used, assigned...)
}

func (s *Shell) isGiven(name string) bool {
	return s.config.Variable != nil && syntax.ValidName(name) && s.config.Variable(name) != nil
}

// assignsBriefly reports whether the assignments of a command end with the command or with its function.
func assignsBriefly(command syntax.Command) bool {
	call, isCall := command.(*syntax.CallExpr)
	declaration, declares := command.(*syntax.DeclClause)
	return isCall && len(call.Args) > 0 || declares && declaration.Variant.Value == "local"
}

// refreshing returns the statement ":refresh NAMES && :". In this form, its status does not trigger set -e.
func refreshing(names []string) *syntax.Stmt {
	refresh := statementOf(append([]string{refreshCommand}, names...)...)
	return &syntax.Stmt{Cmd: &syntax.BinaryCmd{Op: syntax.AndStmt, X: refresh, Y: statementOf(":")}}
}

func statementOf(words ...string) *syntax.Stmt {
	call := &syntax.CallExpr{}
	for _, word := range words {
		call.Args = append(call.Args, &syntax.Word{Parts: []syntax.WordPart{&syntax.Lit{Value: word}}})
	}
	return &syntax.Stmt{Cmd: call}
}

func (s *Shell) refresh(ctx context.Context, names []string) error {
	handler := interp.HandlerCtx(ctx)
	for _, name := range names {
		name, assigns := strings.CutSuffix(name, "=")
		if !s.isGiven(name) {
			continue // the user has typed this command
		}
		v, mark := handler.Env.Get(name), givenPrefix+name
		if v.Local || !assigns && v.IsSet() && handler.Env.Get(mark).Str != "1" {
			continue
		}
		text := mark + "=0"
		if !assigns {
			text = mark + "=1 " + name + "=" + Join(s.config.Variable(name)(ctx))
		}
		if err := handler.Builtin(ctx, []string{"eval", text}); err != nil {
			return err
		}
	}
	return Status(handler.LastExitStatus)
}
