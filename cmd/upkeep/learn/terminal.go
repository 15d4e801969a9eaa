package learn

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/upkeep-kv/upkeep/cmd/playground/lessons"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/prompt/editor"
	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/course/shell"
)

// terminal shows a session in a terminal or a pipe.
type terminal struct {
	session *lab.Session
	cluster *cluster
	page    page
	out     io.Writer
	style   style
	editor  *editor.Editor
	// interpreter runs the typed commands; see typedShell.
	interpreter *shell.Shell
	// piped is set unless the input is a terminal.
	piped bool

	// typing cancels the typed command that is running; nil if there is none.
	typing atomic.Pointer[context.CancelFunc]

	// step is the index of the step being shown, or -1 before the first.
	step int
	// result is the part of the step's result that has been printed.
	result string
}

func (t *terminal) say(format string, args ...any) { fmt.Fprintf(t.out, format+"\n", args...) }

// introduce prints the title and topic of the lab, before its cluster starts. named is the lab on the command line.
func (t *terminal) introduce(l *lab.Lab, number int) {
	title := l.Title
	switch {
	case l.Mission():
		title = "Rescue: " + title
	case number > 0:
		title = fmt.Sprintf("Lab %s: %s", lessons.Label(number), title)
	}
	t.say("%s", t.style.bold(title))
	if l.About != "" {
		t.say("%s", t.style.prose(l.About, ""))
	}
	t.say("\nStarting a cluster of %d ...", l.Members)
}

// errAgain means that the learner wants to repeat the last question on a clean cluster.
var errAgain = errors.New("the learner wants to repeat a question")

// run guides the learner through the lab until it is finished or the learner quits, and reports whether it was
// finished. It may return errAgain.
func (t *terminal) run(ctx context.Context) (finished bool, err error) {
	t.step = -1
	for {
		t.show(t.session.State()) // the text of a step appears even if the learner has already run its commands
		t.session.Notice(ctx)
		changed := t.session.Changed()
		state := t.session.State()
		t.show(state)
		if state.Finished {
			return true, nil
		}
		if ctx.Err() != nil {
			return false, ctx.Err()
		}
		step := state.Steps[state.Step]
		switch line, err := t.readLine(ctx, t.prompt(step), changed, t.page.again); {
		case errors.Is(err, errChanged):
		case errors.Is(err, io.EOF):
			return false, nil
		case err != nil:
			return false, err
		case line == "again":
			return false, errAgain
		default:
			if quit := t.typed(ctx, line, step); quit {
				return false, nil
			}
		}
	}
}

// explore runs the commands typed after the end of the lab, until an empty line.
func (t *terminal) explore(ctx context.Context) {
	t.say("\n%s", t.style.prose("The cluster is still running, so you can try more commands. Type `code 1` to read the first function of the list, and its counterpart in etcd. Press Enter to remove the cluster.", ""))
	for {
		line, err := t.readLine(ctx, t.style.bold("$"), nil, nil)
		if err != nil || line == "" || line == "quit" || line == "exit" {
			return
		}
		if number, ok := strings.CutPrefix(line, "code "); ok {
			t.code(ctx, number)
		} else if err := t.interpret(ctx, line); err != nil {
			t.say("%v", err)
		}
	}
}

// show prints the parts of the state that are new since the last call.
func (t *terminal) show(state lab.State) {
	if t.step >= 0 && t.step < len(state.Steps) {
		t.showResult(state.Steps[t.step])
		if verdict := state.Steps[t.step].Verdict; verdict != "" && state.Step != t.step {
			t.say("\n%s", t.style.prose(verdict, ""))
			t.offerAgain(state.Steps[t.step].Disturbed && !state.Finished)
		}
	}
	if state.Step == t.step {
		return
	}
	if t.step, t.result = state.Step, ""; state.Finished {
		return
	}
	step := state.Steps[t.step]
	t.say("\n%s", t.style.dim(fmt.Sprintf("%d/%d %s", t.step+1, len(state.Steps), headings[step.Kind])))
	if step.Text != "" {
		t.say("%s", t.style.prose(step.Text, ""))
	}
	for i, choice := range step.Choices {
		t.say("  %s) %s", lab.Letter(i), t.style.prose(choice, "     "))
	}
	if step.Wants != "" && !step.Done {
		t.say("%s", t.style.dim("Type "+step.Wants+"."))
	}
	t.showResult(step)
}

var headings = map[lab.Kind]string{
	lab.Read: "Read", lab.Predict: "Predict", lab.Do: "Do", lab.See: "See", lab.Answer: "Answer", lab.Rescue: "Rescue",
}

// showResult prints the part of a step's result that has not been printed yet.
func (t *terminal) showResult(step lab.StepState) {
	if strings.HasPrefix(t.result, step.Result) {
		return // the prompt has already shown the command, and there is no output yet
	}
	more, continued := strings.CutPrefix(step.Result, t.result)
	if !continued {
		more = step.Result
	}
	t.result = step.Result
	if more == "" {
		return
	}
	if step.Kind == lab.Predict || step.Kind == lab.Answer || step.Kind == lab.Rescue {
		t.say("%s", t.style.prose(more, ""))
		t.offerAgain(step.Disturbed)
		return
	}
	t.say("%s", strings.TrimRight(more, "\n"))
}

func (t *terminal) offerAgain(disturbed bool) {
	if disturbed {
		t.say("%s", t.style.prose("Type `again` to repeat this question on a clean cluster.", ""))
	}
}

// prompt says what happens when the learner presses Enter.
func (t *terminal) prompt(step lab.StepState) string {
	next := t.session.Next()
	switch {
	case next != "" && step.AtOnce:
		return t.style.bold("$ "+next) + t.style.dim("  [Enter runs all commands of this step]")
	case next != "":
		return t.style.bold("$ "+next) + t.style.dim("  [Enter]")
	case len(step.Choices) > 0 && !step.Done:
		between := " to "
		if len(step.Choices) == 2 {
			between = " or "
		}
		return t.style.bold("a" + between + lab.Letter(len(step.Choices)-1) + "?")
	case step.Kind == lab.Answer && !step.Done:
		return t.style.bold("?")
	default:
		return t.style.dim("[Enter]")
	}
}

const help = `Enter    run the command shown, or continue
back     return to the previous step; its commands are not undone
again    repeat the last question on a clean cluster
skip     let the program do this step
quit     end the lab and remove its cluster, as Ctrl-D does

You can also enter other commands at any time. Ctrl-C ends a running one,
Tab completes a word, and Up recalls a line.
  put k v, get k       all of etcdctl; with pipes, loops, grep, jq and curl
  watch k &            prints changes while you continue, until kill %1
  status               the members
  kill 2, start 2      also stop, pause, resume, cut and join
  write 20 k 500KB     20 puts to k, 500 KB each
  code 1               at the end of a lab: print a function, and that of etcd
  wait 1h              takes no time, unless the members are processes`

// interrupt ends the typed command that is running, and reports whether there was one.
func (t *terminal) interrupt() bool {
	cancel := t.typing.Load()
	if cancel != nil {
		(*cancel)()
	}
	return cancel != nil
}

// perform calls f, and prints the changes to the session while f runs.
func (t *terminal) perform(f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	for {
		changed := t.session.Changed()
		t.show(t.session.State())
		select {
		case err := <-done:
			return err
		case <-changed:
		}
	}
}

// typed handles a typed line, and reports whether the learner wants to quit.
func (t *terminal) typed(ctx context.Context, line string, step lab.StepState) (quit bool) {
	var err error
	question := step.Kind == lab.Predict || step.Kind == lab.Answer
	switch {
	case line == "quit" || line == "exit":
		return true
	case shell.FirstWord(line) == "help" || line == "?":
		err = t.interpret(ctx, line)
	case strings.HasPrefix(line, "#"):
	case line == "back":
		err = t.session.Back(ctx)
	case line == "skip":
		err = t.perform(func() error { return t.session.Skip(ctx) })
	case line == "" && question && !step.Done:
		t.say("Type an answer, or type skip.")
	case line == "":
		err = t.goOn(ctx)
	case t.isCommand(line) && !(question && !step.Done && mayAnswer(line, step)):
		err = t.command(ctx, line)
	case question:
		// Clear the last result, so that the reply is printed again if the learner repeats a mistake.
		if _, err = t.session.Answer(ctx, line); err == nil {
			t.result = ""
		}
	default:
		err = t.interpret(ctx, line)
	}
	if unexpected := new(lab.UnexpectedError); errors.As(err, &unexpected) {
		t.say("%s", t.style.prose("("+err.Error()+"; press Enter to try again, or type skip)", ""))
		t.offerAgain(t.session.State().Strayed)
	} else if err != nil && ctx.Err() == nil {
		t.say("%s", t.style.prose(err.Error(), ""))
	}
	return false
}

// mayAnswer reports whether a line that looks like a command is rather an answer, such as "compact" or "version 2".
func mayAnswer(line string, step lab.StepState) bool {
	return step.Fits(line) || namedNumber.MatchString(line)
}

var namedNumber = regexp.MustCompile(`^(version|member) \d`)

// goOn runs the command shown in the prompt.
func (t *terminal) goOn(ctx context.Context) error {
	if next := t.session.Next(); next != "" {
		// The prompt has already shown this command, so showResult must not print it again.
		t.result += "$ " + next + "\n"
	}
	return t.perform(func() error { return t.session.Run(ctx) })
}

// command runs a typed command. If it equals the next command of the lab, the lab continues as if the learner had
// pressed Enter.
func (t *terminal) command(ctx context.Context, line string) error {
	line, err := t.editor.Finish(ctx, line)
	if t.editor.Release(); err != nil {
		return nil //nolint:nilerr // the learner has abandoned the command
	}
	typed, _ := lab.Words(line) // nil if only the shell understands the quotes
	if next, _ := lab.Words(t.session.Next()); len(next) > 0 && slices.Equal(typed, next) {
		return t.goOn(ctx)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	t.typing.Store(&cancel)
	defer t.typing.Store(nil)
	before := t.session.State()
	t.script(ctx, line)
	if state := t.session.State(); !state.Finished && state.Step == before.Step {
		step := state.Steps[state.Step]
		t.showResult(step)
		t.offerAgain(step.Disturbed && step.Result != before.Steps[state.Step].Result)
	}
	return nil
}
