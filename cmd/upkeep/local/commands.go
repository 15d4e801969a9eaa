package local

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/upkeep-kv/upkeep/cmd/internal/shell"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/harness/engine"
	"github.com/upkeep-kv/upkeep/internal/harness/localcluster"
)

// words returns all commands, for completion.
func words(supports func(verbs.Verb) bool) []string {
	out := slices.Concat([]string{"help", "logs", "quit", "exit"}, clientWords)
	for _, v := range verbs.Table {
		if supports(v) {
			out = append(out, v.Name)
		}
	}
	return out
}

// prompt executes typed commands, one after the other.
type prompt struct {
	cluster *instance
	out     *quietOutput
	// script is set if the lines come from a pipe or a file. Nobody may read the errors, so they make the run fail.
	script bool
	shell  *shell.Shell // created by the first line that needs it
	// running ends the command that is running. It is nil if there is none, or if it has been interrupted.
	running atomic.Pointer[context.CancelFunc]
}

// play executes lines until quit is entered or ctx ends. It also returns at the end of a script that has failed.
func (p *prompt) play(ctx context.Context, lines <-chan string) (failure error) {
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
			err := p.attempt(ctx, strings.TrimSpace(line))
			if err != nil && p.script && failure == nil && !errors.Is(err, engine.ErrUnconfirmed) {
				failure = fmt.Errorf("the command %q has failed: %w", line, err)
			}
		}
	}
	return failure
}

// attempt executes a line, and prints its error. An interruption is no error.
func (p *prompt) attempt(ctx context.Context, line string) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	p.running.Store(&cancel)
	defer p.running.Store(nil)
	if script, ok := scriptFor(line); ok {
		err = p.runScript(ctx, script) // prints its errors
	} else if err = p.execute(ctx, strings.Fields(line)); err != nil && ctx.Err() == nil {
		fmt.Fprintln(p.out, err)
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// interrupt ends the command that is running, and reports whether there was one. It does so once for each command.
func (p *prompt) interrupt() bool {
	cancel := p.running.Swap(nil)
	if cancel != nil {
		fmt.Fprintln(p.out.out, "^C")
		(*cancel)()
	}
	return cancel != nil
}

// execute executes a command of the cluster or of the prompt itself.
func (p *prompt) execute(ctx context.Context, words []string) error {
	switch strings.ToLower(words[0]) {
	case "help":
		return p.explain(ctx, words[1:])
	case "logs":
		return p.switchLogs(strings.ToLower(strings.Join(words[1:], " ")))
	case "kill", "stop", "pause", "cut":
		defer p.out.delayReports()()
	}
	_, err := p.cluster.Execute(ctx, words, localcluster.AtPrompt)
	return err
}

// explain prints the help on some topics.
func (p *prompt) explain(ctx context.Context, topics []string) error {
	for i, topic := range topics {
		switch topic = strings.ToLower(topic); {
		case topic == "connect":
			fmt.Fprint(p.out, p.cluster.connectionHints())
		case slices.Contains(ctlCommands, topic):
			_ = p.runScript(ctx, "upkeepctl help "+shell.Join(topics[i:]...)) // prints its errors
			return nil
		default:
			text, err := helpOn(topic, p.cluster.Supports)
			if err != nil {
				return err
			}
			fmt.Fprintln(p.out, text)
		}
	}
	return nil
}

// switchLogs executes the command "logs".
func (p *prompt) switchLogs(how string) error {
	if how != "" && how != "on" && how != "off" {
		return fmt.Errorf("logs takes no argument %q; usage: logs [on|off]", how)
	}
	all := how == "on" || how == "" && !p.out.showsLogs()
	if p.out.showLogs(all); all {
		fmt.Fprintln(p.out, "All logs of the members are shown. Type logs to hide them.")
	} else {
		fmt.Fprintln(p.out, "Only the errors of the members are shown. Type logs to see all.")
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
