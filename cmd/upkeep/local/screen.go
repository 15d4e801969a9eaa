package local

import (
	"bufio"
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"go.uber.org/zap/zapcore"
	"golang.org/x/term"
)

// screen writes the output and reads the commands that the user types. Each call of Write must pass whole lines.
type screen struct {
	in, out *os.File

	mu sync.Mutex
	// editor keeps the line that the user is typing below the output. It is nil while there is no prompt.
	editor   *term.Terminal
	before   *term.State
	restored bool
}

func isTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

func (s *screen) Write(text []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.editor != nil {
		return s.editor.Write(text)
	}
	return s.out.Write(text)
}

// read returns the lines of the input. In a terminal, there is a prompt once the program is in the foreground: Tab
// completes the given words, and Ctrl-D calls quit. Ctrl-C calls endCommand, and then quit if that returns false.
//
// The goroutines that read the input cannot be interrupted. They end with the input or with the program.
func (s *screen) read(words []string, endCommand func() bool, quit func()) <-chan string {
	lines, in := make(chan string), foregroundReader(s.in)
	go func() {
		defer close(lines)
		awaitForeground(s.in)
		keys := newKeyboard()
		editor := s.openEditor(keys, words)
		if editor == nil {
			for plain := bufio.NewScanner(in); plain.Scan(); {
				lines <- plain.Text()
			}
			return
		}
		defer quit()
		go keys.listen(in, endCommand, quit)
		for {
			line, err := editor.ReadLine()
			if err != nil && !errors.Is(err, term.ErrPasteIndicator) {
				return
			}
			lines <- line
			lines <- "" // is received once the command has ended, so there is no prompt until then
		}
	}()
	return lines
}

// openEditor returns nil unless the input and the output are a terminal.
func (s *screen) openEditor(in io.Reader, words []string) *term.Terminal {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.restored || !isTerminal(s.out) {
		return nil
	}
	var err error
	if s.before, err = term.MakeRaw(int(s.in.Fd())); err != nil {
		return nil
	}
	s.editor = term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{in, s.out}, "upkeep> ")
	s.editor.AutoCompleteCallback = completer(words)
	if width, height, err := term.GetSize(int(s.in.Fd())); err == nil && width > 0 {
		_ = s.editor.SetSize(width, height) // on an error, the prompt may be misplaced
	}
	return s.editor
}

// restore removes the prompt. It ignores errors, which mean that the terminal was closed.
func (s *screen) restore() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.editor != nil && !inBackground(s.in) {
		_, _ = io.WriteString(s.out, "\r\x1b[K")
		_ = term.Restore(int(s.in.Fd()), s.before)
	}
	s.editor, s.restored = nil, true
}

// awaitForeground blocks while the terminal belongs to another job. fg sends no signal to a job that is running.
func awaitForeground(terminal *os.File) {
	for inBackground(terminal) {
		time.Sleep(2 * pollInterval)
	}
}

// lineWriter returns a writer that several goroutines may use. Each call of Write must contain whole lines.
func lineWriter(to io.Writer) io.Writer { return zapcore.Lock(zapcore.AddSync(to)) }
