package playground

import (
	"context"
	"errors"
	"io"
	"strings"
)

// With these escape sequences in its output, a command asks answer.js for a line.
const (
	askForInput  = "\x1b_input\x1b\\"
	askForSecret = "\x1b_secret\x1b\\"
	askForMore   = "\x1b_more\x1b\\" // of an incomplete script
)

// typeAhead is how many lines can wait until a command reads them.
const typeAhead = 1000

// keyboard has the lines that the user types for a running script.
type keyboard struct {
	ctx   context.Context
	out   io.Writer
	typed chan string // each line with its line break; "" is Ctrl-D
	rest  string      // of a line that Read has begun
}

// until returns a keyboard with the same lines, whose reads fail once ctx has ended.
func (k *keyboard) until(ctx context.Context) *keyboard {
	return &keyboard{ctx: ctx, out: k.out, typed: k.typed}
}

// readLine returns the next line, without its line break.
func (k *keyboard) readLine(ask string) (string, error) {
	if len(k.typed) == 0 && k.ctx.Err() == nil {
		_, _ = io.WriteString(k.out, ask) // if the page is gone, ctx ends
	}
	select {
	case <-k.ctx.Done():
		return "", k.ctx.Err()
	case line := <-k.typed:
		if line == "" {
			return "", io.EOF
		}
		if ask != askForSecret {
			_, _ = io.WriteString(k.out, line) // as above
		}
		return strings.TrimSuffix(line, "\n"), nil
	}
}

func (k *keyboard) Read(p []byte) (int, error) {
	if k.rest == "" {
		line, err := k.readLine(askForInput)
		if err != nil {
			return 0, err
		}
		k.rest = line + "\n"
	}
	n := copy(p, k.rest)
	k.rest = k.rest[n:]
	return n, nil
}

// input passes lines to a running script. The request has the number of the script's step, a space, and the lines. No
// lines mean Ctrl-D.
func (t *Tab) input(_ context.Context, request string, _ io.Writer) error {
	step, text, _ := strings.Cut(request, " ")
	found, ok := t.keyboards.Load(step)
	if !ok {
		return errors.New("the command has ended")
	}
	keys := found.(*keyboard)
	if len(keys.typed)+strings.Count(text, "\n") >= typeAhead {
		_, err := io.WriteString(keys.out, "The input has too many lines; enter it in parts.\n")
		return err
	}
	if text == "" {
		keys.typed <- ""
	}
	for line := range strings.Lines(text) {
		keys.typed <- line
	}
	return nil
}
