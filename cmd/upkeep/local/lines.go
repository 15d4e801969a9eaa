package local

import (
	"bytes"
	"fmt"
	"io"
	"sync"

	"github.com/dustin/go-humanize"
	"go.uber.org/zap/zapcore"

	"github.com/upkeep-kv/upkeep/cmd/internal/labrun"
)

// lineWriter returns a writer that several goroutines may use. Each call of Write must contain whole lines.
func lineWriter(to io.Writer) io.Writer { return zapcore.Lock(zapcore.AddSync(to)) }

// wholeLines passes on only whole lines, so that other output cannot split one.
type wholeLines struct {
	to io.Writer

	mu    sync.Mutex
	begun []byte
}

func (w *wholeLines) Write(text []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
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
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.begun) > 0 {
		_, _ = w.to.Write(append(w.begun, '\n')) // an error of the terminal cannot be reported anywhere
		w.begun = nil
	}
}

// withoutJSON shortens the log lines of a client to their messages. Each call of Write must pass whole lines.
type withoutJSON struct{ to io.Writer }

func (w withoutJSON) Write(lines []byte) (int, error) {
	_, err := io.WriteString(w.to, labrun.WithoutLogs(string(lines)))
	return len(lines), err
}

// withoutFloods shortens the lines that would fill many screens. Each call of Write must pass whole lines.
type withoutFloods struct{ to io.Writer }

const floodBytes, shownOfFlood = 32 << 10, 40

func (w withoutFloods) Write(lines []byte) (int, error) {
	var shown []byte
	for line := range bytes.Lines(lines) {
		if len(line) > floodBytes {
			line = fmt.Appendf(nil, "%s… (%s; add > FILE to get all)\n",
				bytes.ToValidUTF8(line[:shownOfFlood], nil), humanize.IBytes(uint64(len(line)-1)))
		}
		shown = append(shown, line...)
	}
	_, err := w.to.Write(shown)
	return len(lines), err
}
