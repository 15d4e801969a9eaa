package local

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"sync"

	"go.uber.org/zap/zapcore"
	"golang.org/x/term"
)

// console writes the output and reads the commands that the user types.
type console struct {
	out      io.Writer
	commands <-chan string
	color    bool
	restore  func()
}

// openConsole reads commands from in and writes output to out. If both are terminals, the line that the user is typing
// stays below the output, Tab completes the given words, and Ctrl-C and Ctrl-D call interrupted. Otherwise, openConsole
// reads plain lines.
//
// The goroutine that reads the input cannot be interrupted. It ends with the input or with the program.
func openConsole(in, out *os.File, words []string, interrupted context.CancelFunc) (*console, error) {
	// The buffer lets the reader continue while a command runs. Otherwise, it would not notice Ctrl-C.
	commands := make(chan string, 100)
	fd := int(in.Fd())
	if !term.IsTerminal(fd) || !term.IsTerminal(int(out.Fd())) {
		go func() {
			defer close(commands)
			for lines := bufio.NewScanner(in); lines.Scan(); {
				commands <- lines.Text()
			}
		}()
		return &console{out: lineWriter(out), commands: commands, color: term.IsTerminal(int(out.Fd())), restore: func() {}}, nil
	}
	before, err := term.MakeRaw(fd)
	if err != nil {
		return nil, err
	}
	screen := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{in, out}, "upkeep> ")
	screen.AutoCompleteCallback = completer(words)
	if width, height, err := term.GetSize(fd); err == nil && width > 0 {
		_ = screen.SetSize(width, height) // on an error, the prompt may be misplaced
	}
	go func() {
		for {
			line, err := screen.ReadLine()
			switch {
			case errors.Is(err, term.ErrPasteIndicator):
			case err != nil:
				interrupted()
				return
			}
			commands <- line
		}
	}()
	restored := sync.OnceFunc(func() { _ = term.Restore(fd, before) }) // fails only if the terminal was closed
	return &console{out: lineWriter(screen), commands: commands, color: true, restore: func() {
		_, _ = io.WriteString(out, "\r\x1b[K") // removes the prompt
		restored()
	}}, nil
}

// lineWriter returns a writer that several goroutines may use. Each call of Write must contain whole lines.
func lineWriter(to io.Writer) io.Writer { return zapcore.Lock(zapcore.AddSync(to)) }
