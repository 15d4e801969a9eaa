package editor

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"os"
	"regexp"
	"sync"
	"time"

	"golang.org/x/term"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/tty"
)

// foregroundInterval is how often a job in the background checks for the terminal. fg sends a running job no signal.
const foregroundInterval = 100 * time.Millisecond

// screen keeps the output apart from the line that is being typed. It ignores the errors of the terminal, which mean
// that it was closed.
type screen struct {
	in   *os.File // nil unless the input is a terminal
	out  io.Writer
	line *term.Terminal // nil unless the output is one, too

	mu        sync.Mutex
	cooked    *term.State // is set while the terminal is in raw mode
	prompting bool
	midLine   bool   // the output so far does not end with a line break
	held      []byte // an incomplete line, which cannot appear above a prompt
}

// Write prints text above the prompt, if there is one.
func (s *screen) Write(text []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	shown := append(s.held, text...)
	if s.held = nil; s.prompting {
		end := bytes.LastIndexByte(shown, '\n') + 1
		shown, s.held = shown[:end], shown[end:]
		s.fit()
	}
	if len(shown) == 0 {
		return len(text), nil
	}
	s.midLine = shown[len(shown)-1] != '\n'
	to := s.out
	if s.cooked != nil {
		to = s.line
	}
	_, err := to.Write(shown)
	return len(text), err
}

var colorCode = regexp.MustCompile("\x1b\\[[0-9;]*m")

// showPrompt waits until the program is in the foreground, and prepares the terminal for the next line.
func (s *screen) showPrompt(ctx context.Context, prompt string) (err error) {
	for InBackground(s.in) {
		if err := routine.Sleep(ctx, foregroundInterval); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cooked == nil {
		if s.cooked, err = term.MakeRaw(int(s.in.Fd())); err != nil {
			return io.EOF
		}
		s.line.SetBracketedPasteMode(true)
	}
	if s.midLine {
		_, _ = s.line.Write([]byte("\n"))
	}
	if s.fit(); len(prompt) >= s.width() { // package term would count a code as text if it wraps there
		prompt = colorCode.ReplaceAllString(prompt, "")
	}
	s.prompting, s.midLine = true, false
	s.redraw(prompt)
	return nil
}

// hidePrompt removes a prompt at which no line was entered.
func (s *screen) hidePrompt() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.prompting = false
	s.redraw("")
}

func (s *screen) redraw(prompt string) {
	s.line.SetPrompt(prompt)
	_, _ = s.line.Write(nil)
}

// Release returns the terminal to its normal mode, until the next line is read. Ctrl-C is then a signal.
func (s *screen) Release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cooked != nil && !InBackground(s.in) {
		s.line.SetBracketedPasteMode(false)
		_ = term.Restore(int(s.in.Fd()), s.cooked)
	}
	s.cooked = nil
}

// fit adapts the line to the window. It is called before anything is drawn, because Windows has no signal for a resize.
func (s *screen) fit() { _ = s.line.SetSize(s.width(), 0) }

func (s *screen) width() int { return cmp.Or(s.Columns(), 80) }

// Columns returns the width of the window, or 0 if the output is no terminal.
func (s *screen) Columns() int { return tty.Columns(s.out) }
