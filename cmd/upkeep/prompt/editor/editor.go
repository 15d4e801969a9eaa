// Package editor reads the commands for the prompt of a local cluster and for the labs, from a terminal or a pipe.
//
// golang.org/x/term edits a line, and keeps it below the output of other goroutines. This package adds Ctrl-C, a saved
// history, lists of completions, and commands of several lines.
package editor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/upkeep-kv/upkeep/course/shell"
)

var (
	// ErrQuit means that the user has pressed Ctrl-C twice on an empty line.
	ErrQuit = errors.New("interrupted")
	// ErrAbandoned means that the user has pressed Ctrl-C in an incomplete command.
	ErrAbandoned = errors.New("the command was abandoned")
)

// Editor reads commands. Any goroutine may call Write, but only one may use the other methods.
type Editor struct {
	// Complete returns the words that can replace the last word of a line; see [shell.LastWord]. It may be nil.
	Complete func(ctx context.Context, line string) []string
	// Quitting says what a second Ctrl-C does, as in "stop the cluster".
	Quitting string
	// Transcribes makes the prompts and the lines appear in the output even without a terminal.
	Transcribes bool

	*screen
	keys    *keyboard
	history *history

	abandoned  bool // Ctrl-C has ended the current line
	warned     bool // the last key was a Ctrl-C with nothing to end
	transcript bool // the paste that is being read shows commands after prompts, so its other lines are output
}

// New returns an editor. It edits lines only if both in and out are a terminal.
func New(in io.Reader, out io.Writer) *Editor {
	e := &Editor{screen: &screen{out: out}, keys: newKeyboard(in), history: &history{}}
	if e.in = terminalOf(in); e.in == nil {
		return e
	}
	if e.keys.from = ForegroundReader(e.in); terminalOf(out) != nil {
		e.history = loadHistory(historyPath())
		e.line = term.NewTerminal(struct {
			io.Reader
			io.Writer
		}{e.keys, out}, "")
		e.line.History, e.line.AutoCompleteCallback, e.keys.pressed = e.history, e.onKey, e.fit
	}
	return e
}

// terminalOf returns nil unless a stream is a terminal.
func terminalOf(stream any) *os.File {
	if file, ok := stream.(*os.File); ok && term.IsTerminal(int(file.Fd())) {
		return file
	}
	return nil
}

// Edits reports whether a user types the lines, and reads the output.
func (e *Editor) Edits() bool { return e.line != nil }

var (
	// copiedPrompt and copiedProgram match the parts of a line from a manual that precede the command.
	copiedPrompt  = regexp.MustCompile(`^(\$|upkeep>|rescue\$)\s+`)
	copiedProgram = regexp.MustCompile(`^(?:\S*[/\\])?upkeep(?:\.exe)? local +(\w)`)
)

// ReadLine returns the next line, or io.EOF, ErrQuit or the error of ctx. In the last case, the next call continues
// with the text that has been typed. The terminal stays in raw mode until Release.
func (e *Editor) ReadLine(ctx context.Context, prompt string) (string, error) {
	for {
		e.transcript = e.transcript && e.keys.continuesPaste()
		line, pasted, err := e.read(ctx, prompt)
		line = strings.TrimSpace(line)
		command := copiedPrompt.ReplaceAllString(line, "")
		switch {
		case errors.Is(err, ErrAbandoned) && line == "":
			if e.insists() {
				return "", ErrQuit
			}
		case errors.Is(err, ErrAbandoned):
			e.warned = false
		case pasted && e.transcript && command == line:
		default:
			e.warned, e.transcript = false, pasted && command != line
			return copiedProgram.ReplaceAllString(command, "$1"), err
		}
	}
}

// Finish reads the remaining lines of the command that begins with a line, and adds the command to the history.
func (e *Editor) Finish(ctx context.Context, command string) (string, error) {
	for shell.IsIncomplete(command) {
		line, _, err := e.read(ctx, "> ")
		if errors.Is(err, io.EOF) {
			break // the shell says what is missing
		}
		if err != nil {
			return "", err
		}
		command += "\n" + line
	}
	e.history.remember(shell.OneLine(command))
	return command, nil
}

// read reads one line. With ErrAbandoned, it also returns the text that had been typed.
func (e *Editor) read(ctx context.Context, prompt string) (line string, pasted bool, err error) {
	if !e.Edits() {
		line, err = e.readPlain(ctx, prompt)
		return line, false, err
	}
	if err := e.showPrompt(ctx, prompt); err != nil {
		return "", false, err
	}
	defer e.hidePrompt()
	e.keys.ctx, e.abandoned = ctx, false
	switch line, err = e.line.ReadLine(); {
	case e.abandoned:
		return strings.TrimSuffix(line, "^C"), false, ErrAbandoned
	case errors.Is(err, term.ErrPasteIndicator):
		return line, true, nil
	case errors.Is(err, io.EOF):
		e.keys.err = err // Ctrl-D ends the input for good
	}
	return line, false, err
}

func (e *Editor) readPlain(ctx context.Context, prompt string) (string, error) {
	if !e.Transcribes {
		return e.keys.readLine(ctx)
	}
	fmt.Fprint(e, prompt)
	line, err := e.keys.readLine(ctx)
	if e.in == nil || err != nil { // a terminal has shown the line
		fmt.Fprintln(e, line)
	}
	return line, err
}

// fullLine is the length at which package term would silently drop further letters.
const fullLine = 4096

// onKey handles the keys that package term does not know.
func (e *Editor) onKey(line string, pos int, key rune) (newLine string, newPos int, handled bool) {
	before, after := line[:pos], line[pos:]
	switch {
	case key == abandonKey:
		e.abandoned, before, after = true, line+"^C", ""
	case key == '\t' && e.Complete != nil && strings.TrimSpace(before) != "":
		before = e.complete(before)
	case unicode.IsPrint(key) && utf8.RuneCountInString(line) == fullLine:
		before += string(key)
	default:
		e.warned = e.warned && !unicode.IsPrint(key)
		return "", 0, false
	}
	return before + after, len(before), true
}

// insists handles a Ctrl-C that has nothing to end. It reports whether this is the second one in a row.
func (e *Editor) insists() bool {
	if e.warned {
		return true
	}
	e.warned = true
	fmt.Fprintf(e, "To %s, press Ctrl-C again, or type quit.\n", e.Quitting)
	return false
}

// Run calls command with a context that Ctrl-C ends. If the command hangs, two more presses call quit.
//
// Ctrl-C is read as a key. As a signal, it would also end the program that has started this one, such as make.
func (e *Editor) Run(ctx context.Context, quit func(), command func(context.Context)) {
	if !e.Edits() {
		command(ctx)
		return
	}
	running, finish := context.WithCancel(context.Background())
	ctx, interrupt := context.WithCancel(ctx)
	defer interrupt()
	go func() {
		defer finish()
		command(ctx)
	}()
	for e.keys.awaitCtrlC(running) == nil {
		if ctx.Err() == nil {
			fmt.Fprintln(e, "^C")
			interrupt()
		} else if e.insists() {
			break
		}
	}
	if running.Err() == nil { // also if the terminal was closed
		quit()
	}
	<-running.Done()
}
