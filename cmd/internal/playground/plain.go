package playground

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/cmd/internal/shell"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/learn/lab"
)

// plain runs a step "run" of a link, which has the syntax of version 0.4.0: only quotes, " && " and variables have a
// meaning, and programs talk to all founding members.
func (t *Tab) plain(ctx context.Context, line string, out io.Writer) error {
	for _, command := range lab.Commands(line) {
		script, err := t.translate(ctx, command)
		if err != nil {
			fmt.Fprintln(out, err)
		}
		if err != nil || t.shell.Run(ctx, script, shell.Terminal{Out: out}) != nil {
			break
		}
	}
	return nil
}

// translate returns the script for one plain command.
func (t *Tab) translate(ctx context.Context, command string) (string, error) {
	if strings.Contains(command, "$rev") {
		command = strings.ReplaceAll(command, "$rev", t.runner.Revision(ctx))
	}
	words, err := lab.Words(t.session.Expand(command))
	if err != nil || len(words) == 0 {
		return "", err
	}
	before, after := "", ""
	switch words[0] {
	case "printf":
		var text string
		if text, words, err = lab.Input(words); err != nil {
			return "", err
		}
		before = shell.Join("printf", "%s", text) + " | "
	case "timeout":
		after = " || [ $? = 124 ]" // reaching the limit is a success
	}
	if !slices.ContainsFunc(words, func(word string) bool { return strings.HasPrefix(word, "--endpoints") }) {
		endpoints := t.runner.Endpoints()
		if at := slices.Index(words, "snapshot"); at > 0 && slices.Contains(lab.Programs, words[at-1]) {
			endpoints = t.runner.RunningEndpoint(ctx) // a snapshot comes from one member
		}
		before += "ETCDCTL_ENDPOINTS=" + endpoints + " "
	}
	return before + shell.Join(words...) + after, nil
}
