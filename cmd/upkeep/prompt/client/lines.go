package client

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"sync"

	"github.com/dustin/go-humanize"

	"github.com/upkeep-kv/upkeep/course/labrun"
)

// question matches an incomplete line after which a program waits for an answer, such as a password.
var question = regexp.MustCompile(`^[A-Z].{0,200}: $`)

// wholeLines passes on only whole lines and questions, so that other output cannot split one.
type wholeLines struct {
	to io.Writer

	mu    sync.Mutex
	begun []byte
}

func (w *wholeLines) Write(text []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	end := bytes.LastIndexByte(text, '\n') + 1
	if question.Match(text[end:]) {
		end = len(text)
	}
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

// withoutRetries drops the line that etcd's client logs for each failed attempt. The program prints the last error.
type withoutRetries struct{ to io.Writer }

var retryLine = regexp.MustCompile(`(?m)^\{"level":"warn".*"msg":"retrying of unary invoker failed".*\n`)

func (w withoutRetries) Write(text []byte) (int, error) {
	_, err := w.to.Write(retryLine.ReplaceAll(text, nil))
	return len(text), err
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
