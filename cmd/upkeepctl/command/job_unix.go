//go:build unix

package command

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/upkeep-kv/upkeep/internal/child"
)

// job is a running command with the processes that it has started.
//
// The command gets a process group of its own, so that signals reach all of these processes. Only in the foreground of a
// terminal does it stay in the group of this process: no other group may read from the terminal, for example to ask for a
// password.
type job struct {
	process *os.Process
	group   bool
}

// startJob starts the command. On Linux, the command also ends if this process is killed, because then nobody holds the
// lock for it any longer.
func startJob(cmd *exec.Cmd) (*job, error) { return startIn(!inForeground(), cmd) }

// startIn starts the command, in a process group of its own if group is set.
func startIn(group bool, cmd *exec.Cmd) (*job, error) {
	cmd.SysProcAttr = child.Attributes(group)
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	return &job{cmd.Process, group}, nil
}

// inForeground reports whether this process is in the foreground of a terminal.
func inForeground() bool {
	terminal, err := os.Open("/dev/tty")
	if err != nil {
		return false
	}
	defer terminal.Close()
	group, err := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPGRP)
	return err == nil && group == unix.Getpgrp()
}

// pass sends the command a signal that this process has received. Ctrl-C in a terminal also reaches all other processes in
// the foreground. The command must not receive it twice, because many programs then end without cleaning up.
func (j *job) pass(s os.Signal) {
	switch {
	case j.group:
		signalAll(j.targets(), s.(syscall.Signal))
	case s != os.Interrupt:
		_ = j.process.Signal(s) // fails if the command has already ended
	}
}

// end sends SIGTERM, and after the grace period SIGKILL to the processes that still run.
func (j *job) end(grace time.Duration) {
	const pause = 20 * time.Millisecond
	left := signalAll(j.targets(), syscall.SIGTERM)
	for deadline := time.Now().Add(grace); len(left) > 0 && time.Now().Before(deadline); time.Sleep(pause) {
		left = signalAll(left, 0) // sends nothing, and only finds out which processes still exist
	}
	signalAll(left, syscall.SIGKILL)
}

// targets returns the IDs to which signals are sent: that of the process group, or those of the single processes.
func (j *job) targets() []int {
	if j.group {
		return []int{-j.process.Pid}
	}
	return withChildren(j.process.Pid)
}

// withChildren returns a process and, on Linux, the processes that it has started, and that these have started.
func withChildren(pid int) []int {
	all := []int{pid}
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid)) // the pattern is valid
	for _, list := range lists {
		text, _ := os.ReadFile(list) // fails if the thread has ended
		for _, field := range strings.Fields(string(text)) {
			if started, err := strconv.Atoi(field); err == nil {
				all = append(all, withChildren(started)...)
			}
		}
	}
	return all
}

// signalAll sends a signal to all targets, and returns those that exist.
func signalAll(targets []int, s syscall.Signal) []int {
	return slices.DeleteFunc(targets, func(id int) bool { return syscall.Kill(id, s) != nil })
}
