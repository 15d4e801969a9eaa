package local

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os/exec"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/cmd/internal/labrun"
	"github.com/upkeep-kv/upkeep/cmd/internal/shell"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/internal/client"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/learn/lab"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/server/config"
)

// The prompt runs the lines for upkeepctl in the shell of the labs, which gives them quotes, pipes and $rev.

// ctlCommands are the commands of upkeepctl, apart from those in sharedWords. Linking the program for this list would
// make every member larger.
var ctlCommands = strings.Fields("adopt auth backup compaction completion del downgrade elect endpoint get hashkv " +
	"inspect lease limit lock maintenance make-mirror member migrate move-leader options put role txn user version " +
	"watch")

// clientWords are the commands that only the shell executes.
var clientWords = slices.Concat(ctlCommands, lab.Programs, []string{"write"})

// sharedWords are commands of both the cluster and upkeepctl, with the subcommands that only upkeepctl has.
var sharedWords = map[string][]string{
	"alarm": {"list", "disarm"}, "snapshot": {"save", "status", "verify", "restore"},
	"check": nil, "compact": nil, "defrag": nil, "restore": nil,
}

// needsClient reports whether a command is one of clientWords, or a shared one in a form that only upkeepctl has.
func needsClient(words []string) bool {
	subcommands, shared := sharedWords[words[0]]
	if !shared || len(words) == 1 {
		return slices.Contains(clientWords, words[0])
	}
	return slices.Contains(subcommands, words[1]) || slices.ContainsFunc(words[1:], flagWord.MatchString) ||
		words[0] == "check" && !strings.HasSuffix(words[1], "after-cleanup") // upkeepctl checks a file
}

// scriptFor returns the script for a line, unless the line is for the cluster or is no command at all.
func scriptFor(line string) (script string, ok bool) {
	typed := shell.FirstWord(line)
	first := strings.ToLower(typed)
	lowered := first + line[len(typed):]
	commands, _, _ := shell.Outline(line) // after a syntax error, the first word decides
	known := words(func(verbs.Verb) bool { return true })
	switch {
	case needsClient(strings.Fields(lowered)), lab.IsVerb(first) && strings.Contains(line, "$rev"):
		return lowered, true
	case slices.ContainsFunc(commands, needsClient): // a pipe, a loop, or several commands
		return line, true
	case first == "" || slices.Contains(known, first) || memberWord.MatchString(first):
		return "", false
	}
	// upkeepctl accepts flags before a command, and the beginning of a command. It also explains its own misspellings.
	begins := func(command string) bool { return len(first) > 1 && strings.HasPrefix(command, first) }
	return "upkeepctl " + line, flagWord.MatchString(first) || slices.ContainsFunc(ctlCommands, begins) ||
		slices.Contains(ctlCommands, config.Nearest(first, known))
}

// runScript runs a script in the shell, and prints its output and its errors.
func (p *prompt) runScript(ctx context.Context, script string) error {
	if p.shell == nil {
		commands := map[string]shell.Command{}
		for _, v := range verbs.Table {
			commands[v.Name] = p.runVerb
		}
		for _, name := range clientWords {
			commands[name] = p.runClient
		}
		p.shell = labrun.PromptShell(p.cluster.Cluster, absolute("."), commands)
	}
	out := &wholeLines{to: p.out.out} // a value must not be mistaken for a line of the log
	defer out.finish()
	return p.shell.Run(ctx, script, shell.Terminal{Out: out})
}

func (p *prompt) runVerb(ctx context.Context, c *shell.Call) error {
	words := append([]string{c.Name}, c.Args...)
	if needsClient(words) {
		return p.runClient(ctx, c)
	}
	return p.execute(ctx, words)
}

// runClient runs upkeepctl, also for the names of etcd's tools.
func (p *prompt) runClient(ctx context.Context, c *shell.Call) error {
	if !slices.Contains(lab.Programs, c.Name) {
		c.Args = append([]string{c.Name}, c.Args...)
	}
	c.Name = "upkeepctl"
	messages := &wholeLines{to: withoutJSON{c.Err}}
	defer messages.finish()
	c.Err = messages
	err := client.Program{Path: findCtl(), Environ: p.cluster.commandEnviron()}.Run(ctx, c)
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return errors.New("upkeepctl was found neither next to upkeep nor in PATH; `make build` builds both programs")
	}
	return err
}

// withoutJSON shortens the log lines of a client to their messages. Each call of Write must pass whole lines.
type withoutJSON struct{ to io.Writer }

func (w withoutJSON) Write(lines []byte) (int, error) {
	_, err := io.WriteString(w.to, labrun.WithoutLogs(string(lines)))
	return len(lines), err
}

// wholeLines passes on only whole lines, as the screen requires.
type wholeLines struct {
	to    io.Writer
	begun []byte
}

func (w *wholeLines) Write(text []byte) (int, error) {
	end := bytes.LastIndexByte(text, '\n') + 1
	if end > 0 {
		if _, err := w.to.Write(append(w.begun, text[:end]...)); err != nil {
			return 0, err
		}
		w.begun = nil
	}
	w.begun = append(w.begun, text[end:]...)
	return len(text), nil
}

// finish ends the last line.
func (w *wholeLines) finish() {
	if len(w.begun) > 0 {
		_, _ = w.Write([]byte("\n")) // an error of the terminal cannot be reported anywhere
	}
}
