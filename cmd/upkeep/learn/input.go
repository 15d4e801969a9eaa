package learn

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/upkeep-kv/upkeep/cmd/internal/shell"
)

// lineReader reads a line only when it is asked for one. In between, a command can read from the terminal.
type lineReader struct {
	scanner *bufio.Scanner
	lines   chan string // holds the line that has been read but not received

	mu      sync.Mutex
	reading bool // stays set at the end of the input
}

func newLineReader(in io.Reader) *lineReader {
	return &lineReader{scanner: bufio.NewScanner(in), lines: make(chan string, 1)}
}

// next returns a channel for the next line, which is closed at the end of the input. The caller need not wait for it.
func (r *lineReader) next() <-chan string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.reading && len(r.lines) == 0 {
		r.reading = true
		go r.read() // cannot be interrupted, and may end only with the program
	}
	return r.lines
}

func (r *lineReader) read() {
	if !r.scanner.Scan() {
		close(r.lines)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lines <- r.scanner.Text()
	r.reading = false
}

// script runs a typed line in the shell of labs.
func (t *terminal) script(ctx context.Context, line string) {
	if t.interpreter == nil {
		t.interpreter = t.cluster.NewShell(t.session, nil)
	}
	user := shell.Terminal{Out: t.out, More: t.more, Around: t.session.Typed}
	if !t.echo { // a pipe has the next lines of the lab, which no command may read
		user.Keyboard = os.Stdin
	}
	_ = t.interpreter.Run(ctx, line, user) // the output already explains the error
}

// more asks for the next line of an incomplete command.
func (t *terminal) more(ctx context.Context) (string, error) {
	fmt.Fprint(t.out, "> ")
	select {
	case <-ctx.Done():
		return "", ctx.Err()
	case line, open := <-t.lines.next():
		if !open {
			return "", io.EOF
		}
		if t.echo {
			t.say("%s", line)
		}
		return line, nil
	}
}
