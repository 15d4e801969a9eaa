package labrun

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/course/shell"
)

// plainKey marks the context of a plain command.
type plainKey struct{}

func isPlain(ctx context.Context) bool { return ctx.Value(plainKey{}) != nil }

// runPlain runs a command in which only quotes have a meaning. A program uses the endpoints, unless it names others.
func runPlain(ctx context.Context, sh *shell.Shell, command, endpoints string, out io.Writer) error {
	script, err := translate(command, endpoints)
	if err != nil {
		fmt.Fprintln(out, err)
		return err
	}
	return sh.Run(context.WithValue(ctx, plainKey{}, true), script, shell.Terminal{Out: out})
}

// translate returns the script for a plain command.
func translate(command, endpoints string) (string, error) {
	words, err := lab.Words(command)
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
		before += "ETCDCTL_ENDPOINTS=" + endpoints + " "
	}
	return before + shell.Join(words...) + after, nil
}
