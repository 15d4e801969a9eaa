package learn

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/prompt/client"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/prompt/editor"
	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/course/shell"
	"github.com/upkeep-kv/upkeep/course/vocabulary"
	"github.com/upkeep-kv/upkeep/server/config"
)

// openEditor begins to read the learner's lines.
func (t *terminal) openEditor() {
	t.editor = editor.New(os.Stdin, t.out)
	t.editor.Quitting, t.editor.Transcribes, t.editor.Complete = "end the lab", true, t.complete
	t.out = t.editor
}

// errChanged means that another view, such as the browser, has changed the session.
var errChanged = errors.New("the session has changed")

// readLine asks for a line. It returns errChanged or errAgain if the respective channel is ready first.
func (t *terminal) readLine(ctx context.Context, prompt string, changed, again <-chan struct{}) (string, error) {
	ctx, stop := context.WithCancel(ctx)
	reason := make(chan error, 1)
	go func() {
		defer stop()
		select {
		case <-changed:
			reason <- errChanged
		case <-again:
			reason <- errAgain
		case <-ctx.Done():
			reason <- nil
		}
	}()
	line, err := t.editor.ReadLine(ctx, prompt+" ")
	stop()
	if why := <-reason; errors.Is(why, errAgain) || why != nil && errors.Is(err, context.Canceled) {
		line, err = "", why
	}
	if !errors.Is(err, errChanged) { // in that case, the learner is still typing
		t.editor.Release() // a command may read from the terminal, as txn -i does
	}
	return line, err
}

// typedShell returns the shell for the learner's commands.
func (t *terminal) typedShell() *shell.Shell {
	if t.interpreter == nil {
		t.interpreter = t.cluster.NewShell(t.session, nil)
		t.cluster.stopJobs = t.interpreter.KeepJobs()
	}
	return t.interpreter
}

// commandNames returns the words with which a line can begin.
func (t *terminal) commandNames() []string {
	return slices.Concat([]string{"help", "back", "again", "skip", "quit"}, vocabulary.Client,
		slices.Sorted(slices.Values(t.typedShell().Names())))
}

func (t *terminal) complete(ctx context.Context, line string) []string {
	c := t.cluster
	program := client.Program{
		Path: c.programs.path("upkeepctl"), Dir: c.Dir, Environ: append(ownEnviron(), "ETCDCTL_ENDPOINTS="+c.Endpoints()),
	}
	return client.Completer{Cluster: c.Cluster, Program: program, Commands: t.commandNames()}.Complete(ctx, line)
}

// isCommand reports whether a line is certainly meant for the shell.
func (t *terminal) isCommand(line string) bool {
	return lab.IsCommand(line) || t.typedShell().Defines(shell.FirstWord(line))
}

// interpret handles a line that cannot be an answer, so it also accepts capitals and abbreviations.
func (t *terminal) interpret(ctx context.Context, line string) error {
	first := shell.FirstWord(line)
	switch lowered := strings.ToLower(first) + line[len(first):]; {
	case first == "help" && vocabulary.IsForClient(strings.Fields(line)[1:]):
		t.script(ctx, "upkeepctl "+line)
	case first == "help" || line == "?":
		t.say("%s", help)
	case t.isCommand(line):
		return t.command(ctx, line)
	case t.isCommand(lowered):
		return t.command(ctx, lowered)
	case vocabulary.MayBeginClient(first):
		return t.command(ctx, "upkeepctl "+line)
	default:
		t.refuse(ctx, line)
	}
	return nil
}

// refuse answers a line that is no command.
func (t *terminal) refuse(ctx context.Context, line string) {
	if !shell.IsIncomplete(line) {
		_, _ = t.editor.Finish(ctx, line) // only adds it to the history, so that the learner can correct it
	}
	advice, word := "Type help for a list.", shell.FirstWord(line)
	if near := config.Nearest(word, t.commandNames()); near != "" && near != word {
		advice = "Did you mean " + near + "?"
	}
	t.say("Unknown command %q. %s", line, advice)
}

// script runs a typed command in the shell of labs.
func (t *terminal) script(ctx context.Context, text string) {
	user := shell.Terminal{Around: t.session.Typed}
	if !t.piped { // a pipe has the next lines of the lab, which no command may read
		user.Keyboard = os.Stdin
	}
	_ = client.RunTyped(ctx, t.typedShell(), text, t.editor, user) // the output already explains the error
	if ctx.Err() != nil {
		t.say("") // after the terminal's ^C
	}
}
