package shell

import (
	"context"
	"slices"

	"mvdan.cc/sh/v3/interp"
	"mvdan.cc/sh/v3/syntax"
)

// refreshCommand sets the variables in its arguments from Config.Variable, and keeps $?.
const refreshCommand = ":refresh"

// prepare inserts refreshCommand before each statement that uses a variable of the configuration. It also inserts it
// into each loop, so that even a loop without commands counts towards mostCommands.
func (s *Shell) prepare(root syntax.Node) {
	nodes := slices.Collect(syntax.Preorder(root))
	for _, node := range nodes {
		switch node := node.(type) {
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
		for _, name := range assignedBy(node) {
			s.assigned.Store(name, true)
		}
	}
}

// givenVariables returns the variables of the configuration that a statement may use, apart from nested statements.
func (s *Shell) givenVariables(statement *syntax.Stmt) (names []string) {
	syntax.Walk(statement, func(node syntax.Node) bool {
		if name, ok := node.(*syntax.Lit); ok && s.config.Variable != nil && syntax.ValidName(name.Value) {
			if _, own := s.assigned.Load(name.Value); !own && s.config.Variable(name.Value) != nil {
				names = append(names, name.Value)
			}
		}
		nested, isStatement := node.(*syntax.Stmt)
		return !isStatement || nested == statement
	})
	return names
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
		if s.config.Variable == nil || s.config.Variable(name) == nil {
			continue // the user has typed this command
		}
		if err := handler.Builtin(ctx, []string{"eval", name + "=" + Join(s.config.Variable(name)(ctx))}); err != nil {
			return err
		}
	}
	return Status(handler.LastExitStatus)
}
