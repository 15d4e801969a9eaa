//go:build unix

package local

import (
	"os"
	"strconv"
	"syscall"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/prompt/editor"
)

const defaultShell = "sh"

// sharesInterrupts reports whether Ctrl-C reaches this process, and thus its children, too.
func sharesInterrupts() bool {
	terminal, err := os.Open("/dev/tty")
	if err != nil {
		return false
	}
	defer terminal.Close()
	return !editor.InBackground(terminal)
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
