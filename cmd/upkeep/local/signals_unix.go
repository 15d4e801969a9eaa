//go:build unix

package local

import (
	"errors"
	"syscall"
	"time"
)

// signal sends a signal to the process and its children. It is not an error if the process has already ended.
func (p *process) signal(s syscall.Signal) error {
	if err := syscall.Kill(-p.pid(), s); !errors.Is(err, syscall.ESRCH) {
		return err
	}
	return nil
}

// terminate makes the process stop gracefully. SIGCONT follows because a paused process does not handle SIGTERM.
func (p *process) terminate() error {
	return errors.Join(p.signal(syscall.SIGTERM), p.signal(syscall.SIGCONT))
}

// terminateChildren makes the children of a process that has ended stop gracefully, and waits up to a second for them.
func (p *process) terminateChildren() {
	_ = p.terminate() // fails only for processes of another user
	for begin := time.Now(); syscall.Kill(-p.pid(), 0) == nil && time.Since(begin) < time.Second; {
		time.Sleep(10 * time.Millisecond)
	}
}

func (p *process) kill() error   { return p.signal(syscall.SIGKILL) }
func (p *process) pause() error  { return p.signal(syscall.SIGSTOP) }
func (p *process) resume() error { return p.signal(syscall.SIGCONT) }

// wasKilled reports whether SIGKILL ended the process. Call it only after the process has ended.
func (p *process) wasKilled() bool {
	status, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus)
	return ok && status.Signal() == syscall.SIGKILL
}
