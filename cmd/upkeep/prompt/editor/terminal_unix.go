//go:build unix

package editor

import (
	"errors"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// InBackground reports whether a file is the terminal of this process, and another job is in its foreground.
func InBackground(terminal *os.File) bool {
	group, err := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPGRP)
	return err == nil && group != syscall.Getpgrp()
}

// ForegroundReader returns a reader that waits while the program is a job in the background. The system would otherwise
// suspend the program, and with it the links between the members.
func ForegroundReader(in *os.File) io.Reader {
	if terminalOf(in) == nil {
		return in
	}
	signal.Ignore(syscall.SIGTTIN, syscall.SIGTTOU) // a read in the background then fails with EIO
	return jobInput{in}
}

type jobInput struct{ terminal *os.File }

func (j jobInput) Read(p []byte) (int, error) {
	for {
		n, err := j.terminal.Read(p)
		if !errors.Is(err, syscall.EIO) || terminalOf(j.terminal) == nil {
			return n, err
		}
		time.Sleep(foregroundInterval)
	}
}
