package editor

import (
	"context"
	"io"
	"strings"
)

const (
	ctrlC = "\x03"
	// abandonKey stands for Ctrl-C, which package term would take for the end of the input.
	abandonKey = '\uffff'
	pasteEnd   = "\x1b[201~"
)

// usualKeys translates the codes of some terminals to those that package term knows.
var usualKeys = strings.NewReplacer("\r\n", "\r", "\x1b[1~", "\x1b[H", "\x1b[4~", "\x1b[F", "\x1bO", "\x1b[",
	"\x1b[1;5", "\x1b[1;3", "\x1bb", "\x1b[1;3D", "\x1bf", "\x1b[1;3C")

// keyboard reads the input only on demand, so that a command can use the terminal between two lines.
type keyboard struct {
	from io.Reader
	// ctx interrupts Read.
	ctx context.Context
	// pressed is called when keys arrive. It is nil unless lines are edited.
	pressed func()

	unread  string
	err     error
	reading bool
	arrived chan string // is closed at the end of the input
}

func newKeyboard(from io.Reader) *keyboard {
	return &keyboard{from: from, arrived: make(chan string, 1)}
}

// fill waits for more input. If ctx ends first, the read continues, and the next call gets its result.
func (k *keyboard) fill(ctx context.Context) error {
	if k.err != nil {
		return k.err
	}
	if !k.reading {
		k.reading = true
		go k.receive() // cannot be interrupted, and may end only with the program
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case text, open := <-k.arrived:
		if !open {
			k.err = io.EOF
		} else if k.pressed != nil {
			k.pressed()
			text = usualKeys.Replace(text)
		}
		k.reading, k.unread = false, k.unread+text
		return k.err
	}
}

func (k *keyboard) receive() {
	buffer := make([]byte, 4096)
	if n, err := io.ReadAtLeast(k.from, buffer, 1); err != nil {
		close(k.arrived)
	} else {
		k.arrived <- string(buffer[:n])
	}
}

// Read returns a single byte, so that the following lines stay here, where Ctrl-C can discard them.
func (k *keyboard) Read(p []byte) (int, error) {
	if k.unread == "" {
		if err := k.fill(k.ctx); err != nil {
			return 0, err
		}
	}
	if rest, found := strings.CutPrefix(k.unread, ctrlC); found {
		k.unread = pasteEnd + string(abandonKey) + "\r" + rest
	}
	n := copy(p, k.unread[:1])
	k.unread = k.unread[n:]
	return n, nil
}

// readLine returns a line without editing it.
func (k *keyboard) readLine(ctx context.Context) (line string, err error) {
	for err == nil && !strings.Contains(k.unread, "\n") {
		err = k.fill(ctx)
	}
	if ctx.Err() != nil {
		return "", ctx.Err()
	}
	if k.unread == "" {
		return "", err
	}
	line, k.unread, _ = strings.Cut(k.unread, "\n")
	return strings.TrimSuffix(line, "\r"), nil
}

// awaitCtrlC waits for Ctrl-C, and discards the keys that were typed ahead of it, as a terminal does.
func (k *keyboard) awaitCtrlC(ctx context.Context) error {
	for {
		if _, rest, found := strings.Cut(k.unread, ctrlC); found {
			k.unread = pasteEnd + rest
			return nil
		}
		if err := k.fill(ctx); err != nil {
			return err
		}
	}
}

// continuesPaste reports whether the paste from which the last line came has further text.
func (k *keyboard) continuesPaste() bool {
	return k.unread != "" && !strings.HasPrefix(k.unread, pasteEnd)
}
