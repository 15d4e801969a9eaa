package labrun

import (
	"fmt"
	"io"
)

// MostOutput is the number of bytes that a Limited passes on.
const MostOutput = 4 << 20

// Limited passes the beginning of a line's output on, and drops the rest.
type Limited struct {
	Out io.Writer
	// Full is called when output is dropped. It may be nil.
	Full func()

	passed, dropped int
}

func (l *Limited) Write(p []byte) (n int, err error) {
	if n = min(len(p), MostOutput-l.passed); n > 0 {
		if n, err = l.Out.Write(p[:n]); err != nil {
			return n, err
		}
	}
	l.passed += n
	l.dropped += len(p) - n
	if l.dropped > 0 && l.Full != nil {
		l.Full()
	}
	return len(p), nil
}

// Explain prints a note if output has been dropped.
func (l *Limited) Explain(out io.Writer) {
	if l.dropped > 0 {
		fmt.Fprintf(out, "\nstopped after %d MiB of output; ask for less, or use head\n", MostOutput>>20)
	}
}
