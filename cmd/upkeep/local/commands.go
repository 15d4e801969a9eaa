package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/prompt/client"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/prompt/editor"
	"github.com/upkeep-kv/upkeep/course/labrun"
	"github.com/upkeep-kv/upkeep/course/shell"
	"github.com/upkeep-kv/upkeep/course/vocabulary"
	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// words returns all commands, for completion.
func words(supports func(verbs.Verb) bool) []string {
	out := slices.Concat([]string{"help", "logs", "quit", "exit"}, vocabulary.Client, scriptWords)
	for _, v := range verbs.Table {
		if supports(v) {
			out = append(out, v.Name)
		}
	}
	return out
}

// promptCluster is the cluster of a prompt: an *instance of this process, or an attached one.
type promptCluster interface {
	client.Cluster
	labrun.Observed
	Supports(verbs.Verb) bool
	SnapshotFile(ctx context.Context, name string) string
	// command executes a command of the cluster, and prints its answer. The login may be empty.
	command(ctx context.Context, words []string, login fleet.Login) error
	commandEnviron() []string
	connectionHints() string
	consoleURL() string
}

// prompt executes typed commands, one after the other.
type prompt struct {
	cluster promptCluster
	virtual bool
	dir     string // of the cluster
	out     *quietOutput
	editor  *editor.Editor
	// script is set if the lines come from a pipe or a file. Nobody may read the errors, so they make the run fail.
	script bool
	shell  *shell.Shell
}

func newPrompt(cluster promptCluster, virtual bool, dir string, out *quietOutput, screen *editor.Editor) *prompt {
	p := &prompt{cluster: cluster, virtual: virtual, dir: dir, out: out, editor: screen, script: !isTerminal(os.Stdin)}
	screen.Complete = client.Completer{Cluster: cluster, Program: p.client(), Commands: words(cluster.Supports)}.Complete
	return p
}

// isAttached reports whether the cluster runs in another process, and thus outlasts the prompt.
func (p *prompt) isAttached() bool {
	_, is := p.cluster.(attached)
	return is
}

// play executes commands until the user quits or ctx ends. It also returns at the end of a script that has failed.
func (p *prompt) play(ctx context.Context) (failure error) {
	ctx, quit := context.WithCancel(ctx)
	defer quit()
	defer p.openShell()()
	for {
		line, err := p.editor.ReadLine(ctx, "upkeep> ")
		plain := strings.ToLower(line)
		if plain == "quit" || plain == "exit" {
			return failure
		}
		if err == nil {
			line, err = p.editor.Finish(ctx, line)
		}
		switch {
		case errors.Is(err, editor.ErrAbandoned):
		case err != nil || ctx.Err() != nil:
			if !p.editor.Edits() && failure == nil && !p.isAttached() {
				<-ctx.Done() // the cluster outlasts its input
			}
			return failure
		case plain == "" || plain[0] == '#':
		case plain == "help" || plain == "?":
			fmt.Fprintln(p.out, help(p.cluster.Supports))
		default:
			p.out.noteCommand()
			p.editor.Run(ctx, quit, func(ctx context.Context) { err = p.attempt(ctx, line) })
			if err != nil && p.script && failure == nil && !errors.Is(err, engine.ErrUnconfirmed) {
				failure = fmt.Errorf("the command %q has failed: %w", line, err)
			}
		}
	}
}

// attempt executes a line, and prints its error. An interruption is no error.
func (p *prompt) attempt(ctx context.Context, line string) (err error) {
	script, isScript := scriptFor(line)
	if p.shell.Defines(shell.FirstWord(line)) {
		script, isScript = line, true
	}
	if isScript {
		err = p.runScript(ctx, script) // prints its errors
	} else if err = p.execute(ctx, strings.Fields(line)); err != nil && ctx.Err() == nil {
		fmt.Fprintln(p.out, err)
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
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
	login := loginIn(func(name string) string { return cmp.Or(p.shell.Getenv(name), os.Getenv(name)) })
	err := p.cluster.command(ctx, words, login)
	console := p.cluster.consoleURL()
	if err == nil && isTerminal(os.Stdout) && strings.EqualFold(words[0], "status") && console != "" {
		fmt.Fprintln(p.out, "console", console)
	}
	return err
}

// explain prints the help on some topics.
func (p *prompt) explain(ctx context.Context, topics []string) error {
	for i, topic := range topics {
		switch topic = strings.ToLower(topic); {
		case topic == "connect":
			fmt.Fprint(p.out, p.cluster.connectionHints())
		case slices.Contains(vocabulary.Client, topic):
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
	if other, is := p.cluster.(attached); is {
		return fmt.Errorf("the logs of a cluster in the background are in a file; in another terminal, run: %s",
			commandFor(other.dir, "logs --follow"))
	}
	all := how == "on" || how == "" && !p.out.showsLogs()
	if p.out.showLogs(all); all {
		fmt.Fprintln(p.out, "All logs of the members are shown. Type logs to hide them.")
	} else {
		fmt.Fprintln(p.out, "Only the errors of the members are shown. Type logs to see all.")
	}
	return nil
}
