//go:build unix

package subprocess

import (
	"errors"
	"os"
	"runtime"
	"syscall"
	"time"
)

// signal sends a signal to the process, or to its group. It is not an error if the process has already ended.
func (p *Process) signal(s syscall.Signal) error {
	if !p.group {
		if err := p.cmd.Process.Signal(s); !errors.Is(err, os.ErrProcessDone) {
			return err
		}
		return nil
	}
	err := syscall.Kill(-p.PID(), s)
	// macOS answers EPERM if all processes of the group have ended, but one has not been waited for yet.
	if errors.Is(err, syscall.ESRCH) || runtime.GOOS == "darwin" && errors.Is(err, syscall.EPERM) {
		return nil
	}
	return err
}

// Terminate makes the process stop gracefully. SIGCONT follows because a paused process does not handle SIGTERM.
func (p *Process) Terminate() error {
	return errors.Join(p.signal(syscall.SIGTERM), p.signal(syscall.SIGCONT))
}

// terminateChildren makes the children of a process that has ended stop gracefully, and waits up to a second for them.
func (p *Process) terminateChildren() {
	_ = p.Terminate() // fails only for processes of another user
	for begin := time.Now(); syscall.Kill(-p.PID(), 0) == nil && time.Since(begin) < time.Second; {
		time.Sleep(10 * time.Millisecond)
	}
}

func (p *Process) Kill() error   { return p.signal(syscall.SIGKILL) }
func (p *Process) Pause() error  { return p.signal(syscall.SIGSTOP) }
func (p *Process) Resume() error { return p.signal(syscall.SIGCONT) }

// WasKilled reports whether SIGKILL ended the process. Call it only after the process has ended.
func (p *Process) WasKilled() bool {
	status, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus)
	return ok && status.Signal() == syscall.SIGKILL
}

// Detached returns the attributes of a process that outlives this one and its terminal.
func Detached() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }
