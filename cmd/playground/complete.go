package playground

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/command"
	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/course/shell"
	"github.com/upkeep-kv/upkeep/course/vocabulary"
)

// complete writes the words that can replace the last, unfinished word of a command line, one in each line.
func (t *Tab) complete(_ context.Context, line string, out io.Writer) error {
	before, begun := shell.LastCommand(line)
	for _, word := range slices.Compact(slices.Sorted(slices.Values(t.candidates(before, begun)))) {
		if strings.HasPrefix(word, begun) {
			fmt.Fprintln(out, word)
		}
	}
	return nil
}

// candidates returns the words that may follow the given ones.
func (t *Tab) candidates(before []string, begun string) (words []string) {
	if at := slices.IndexFunc(before, func(word string) bool { return slices.Contains(lab.Programs, word) }); at >= 0 {
		cmd, _, _ := command.Root().Find(before[at+1:]) // for an unknown word, cmd is the last known command
		if strings.HasPrefix(begun, "-") {
			add := func(flag *pflag.Flag) { words = append(words, "--"+flag.Name) }
			cmd.LocalFlags().VisitAll(add)
			cmd.InheritedFlags().VisitAll(add)
		}
		for _, sub := range cmd.Commands() {
			if sub.IsAvailableCommand() {
				words = append(words, sub.Name())
			}
		}
		return words
	}
	if len(before) == 0 {
		return t.shell.Names()
	}
	if vocabulary.IsForClient(before) {
		return t.candidates(append([]string{"upkeepctl"}, before...), begun)
	}
	for _, m := range t.cluster.List() {
		words = append(words, m.Name)
	}
	return vocabulary.NextOfVerb(before, words)
}
