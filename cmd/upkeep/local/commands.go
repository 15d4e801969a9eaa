package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/harness/engine"
	"github.com/upkeep-kv/upkeep/internal/harness/localcluster"
)

// words returns all commands, for completion.
func words(supports func(verbs.Verb) bool) []string {
	out := []string{"help", "quit", "exit"}
	for _, v := range verbs.Table {
		if supports(v) {
			out = append(out, v.Name)
		}
	}
	return out
}

// prompt executes typed commands, one after the other.
type prompt struct {
	cluster *localcluster.Cluster
	out     io.Writer
	// script is set if the lines come from a pipe or a file. Nobody may read the errors, so they make the run fail.
	script bool
}

// play executes lines until quit is entered or ctx ends. It also returns at the end of a script that has failed.
func (p prompt) play(ctx context.Context, lines <-chan string) (failure error) {
	for lines != nil || failure == nil {
		var line string
		var open bool
		select {
		case <-ctx.Done():
			return failure
		case line, open = <-lines:
			if !open {
				lines = nil
			}
		}
		switch plain := strings.ToLower(strings.TrimSpace(line)); {
		case plain == "" || plain[0] == '#':
		case plain == "help" || plain == "?":
			fmt.Fprintln(p.out, help(p.cluster.Supports))
		case plain == "quit" || plain == "exit":
			return failure
		default:
			err := p.execute(ctx, strings.Fields(line))
			if err == nil || ctx.Err() != nil {
				continue
			}
			if fmt.Fprintln(p.out, err); p.script && failure == nil && !errors.Is(err, engine.ErrUnconfirmed) {
				failure = fmt.Errorf("the command %q has failed: %w", line, err)
			}
		}
	}
	return failure
}

// execute executes a command of the cluster, or explains some.
func (p prompt) execute(ctx context.Context, words []string) error {
	if !strings.EqualFold(words[0], "help") {
		_, err := p.cluster.Execute(ctx, words, localcluster.AtPrompt)
		return err
	}
	for _, topic := range words[1:] {
		text, err := helpOn(strings.ToLower(topic), p.cluster.Supports)
		if err != nil {
			return err
		}
		fmt.Fprintln(p.out, text)
	}
	return nil
}

// completer returns a function that is called for each key press. At a Tab, it completes the first word as far as the
// completion is unambiguous.
func completer(words []string) func(line string, pos int, key rune) (newLine string, newPos int, ok bool) {
	return func(line string, pos int, key rune) (string, int, bool) {
		typed := strings.ToLower(line[:pos])
		if key != '\t' || typed == "" {
			return "", 0, false
		}
		common, found := "", 0
		for _, word := range words {
			if !strings.HasPrefix(word, typed) {
				continue
			}
			if found++; found == 1 {
				common = word + " "
			}
			for !strings.HasPrefix(word+" ", common) {
				common = common[:len(common)-1]
			}
		}
		if found == 0 {
			return "", 0, false
		}
		return common + strings.TrimLeft(line[pos:], " "), len(common), true
	}
}
