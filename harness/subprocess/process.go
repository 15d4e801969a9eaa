// Package subprocess starts, pauses and ends processes, in the same way on every system. The members of `upkeep local`
// and of the tests are all started here.
package subprocess

import (
	"io"
	"os/exec"
	"sync"

	"github.com/upkeep-kv/upkeep/internal/child"
)

// Process is a process that this program has started.
type Process struct {
	cmd *exec.Cmd
	// group is set if the process leads a process group. Signals then reach its children, too.
	group bool
	// Closing input ends the process. It is nil unless StartMember has started the process.
	input  io.Closer
	exited chan struct{}
	err    error // the result of cmd.Wait; read it after exited is closed
	joined sync.WaitGroup
}

// Start starts a command. Unless cmd.SysProcAttr is set, Linux kills the process when the calling thread ends, and thus
// also when this program ends. The process inherits the namespaces of this thread.
func Start(cmd *exec.Cmd) (*Process, error) {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = child.Attributes(false)
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	_ = child.Bind(cmd.Process) // after an error, a member still ends when its input closes, unless it is paused
	p := &Process{cmd: cmd, exited: make(chan struct{})}
	p.joined.Go(func() {
		p.err = cmd.Wait()
		close(p.exited)
	})
	return p, nil
}

// Exited returns a channel that is closed when the process has ended.
func (p *Process) Exited() <-chan struct{} { return p.exited }

// Wait blocks until the process has ended. For a member, it also waits until onExit has returned.
func (p *Process) Wait() { p.joined.Wait() }

// Err returns the result of exec.Cmd.Wait. Call it only after the process has ended.
func (p *Process) Err() error { return p.err }

// ExitCode returns the exit code, or -1 if a signal has ended the process. Call it only after the process has ended.
func (p *Process) ExitCode() int { return p.cmd.ProcessState.ExitCode() }

// PID returns the ID of the process.
func (p *Process) PID() int { return p.cmd.Process.Pid }
