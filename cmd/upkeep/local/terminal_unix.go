//go:build unix

package local

import (
	"errors"
	"io"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const defaultShell = "sh"

// inBackground reports whether a file is the terminal of this process, and another job is in its foreground.
func inBackground(terminal *os.File) bool {
	group, err := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPGRP)
	return err == nil && group != syscall.Getpgrp()
}

// sharesInterrupts reports whether Ctrl-C reaches this process, and thus its children, too.
func sharesInterrupts() bool {
	terminal, err := os.Open("/dev/tty")
	if err != nil {
		return false
	}
	defer terminal.Close()
	return !inBackground(terminal)
}

// foregroundReader returns a reader that waits while the program is a job in the background. The system would otherwise
// suspend the program, and with it the links between the members.
func foregroundReader(in *os.File) io.Reader {
	if !isTerminal(in) {
		return in
	}
	signal.Ignore(syscall.SIGTTIN, syscall.SIGTTOU) // a read in the background then fails with EIO
	return jobInput{in}
}

type jobInput struct{ terminal *os.File }

func (j jobInput) Read(p []byte) (int, error) {
	for {
		n, err := j.terminal.Read(p)
		if !errors.Is(err, syscall.EIO) || !isTerminal(j.terminal) {
			return n, err
		}
		time.Sleep(2 * pollInterval)
	}
}

// withholdInheritedFiles keeps child processes from inheriting the files that the caller has left open. A cluster in
// the background would otherwise hold the caller's pipes and locks until it stops.
func withholdInheritedFiles() {
	dir, err := os.Open("/dev/fd")
	if err != nil {
		return
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(0) // best effort
	for _, name := range names {
		if fd, err := strconv.Atoi(name); err == nil && fd > syscall.Stderr {
			syscall.CloseOnExec(fd)
		}
	}
}
