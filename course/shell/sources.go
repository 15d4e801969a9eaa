package shell

import (
	"slices"

	"mvdan.cc/sh/v3/syntax"
)

// Source is a command as it was typed.
type Source struct {
	Words []string
	// After has the rest of the script for each word.
	After []string
	// Unset has the variables in the words that would expand to nothing.
	Unset []string
}

// Sources returns the commands in a script, or nil after a syntax error. No script may be running.
func (s *Shell) Sources(text string) (commands []Source) {
	file, err := parse(text)
	if err != nil {
		return nil
	}
	var assigned []string
	var functionEnd syntax.Pos // the variables in a function may get their values before its call
	for node := range syntax.Preorder(file) {
		assigned = append(assigned, assignedBy(node)...)
		if _, ok := node.(*syntax.FuncDecl); ok {
			functionEnd = node.End()
		}
		call, ok := node.(*syntax.CallExpr)
		if !ok || len(call.Args) == 0 {
			continue
		}
		var command Source
		for _, word := range call.Args {
			command.Words = append(command.Words, sourceOf(text, word))
			command.After = append(command.After, text[min(word.End().Offset(), uint(len(text))):])
			for _, name := range variablesIn(word.Parts) {
				if !functionEnd.After(word.Pos()) && !slices.Contains(assigned, name) && !s.isSet(name) {
					command.Unset = append(command.Unset, name)
				}
			}
		}
		commands = append(commands, command)
	}
	return commands
}

// variablesIn returns the variables that are written without braces, so that the dollar sign may be meant as text.
func variablesIn(parts []syntax.WordPart) (names []string) {
	for _, part := range parts {
		if quoted, ok := part.(*syntax.DblQuoted); ok {
			names = append(names, variablesIn(quoted.Parts)...)
		} else if variable, ok := part.(*syntax.ParamExp); ok && variable.Short {
			names = append(names, variable.Param.Value)
		}
	}
	return names
}

// ownVariables get their values from the interpreter.
var ownVariables = []string{"?", "HOME", "PWD", "RANDOM", "SRANDOM", "REPLY", "UID"}

func (s *Shell) isSet(name string) bool {
	if s.isGiven(name) || slices.Contains(ownVariables, name) {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.state != nil && s.mu.state.Vars[name].IsSet()
}
