// Package subprocess starts, pauses and ends processes, in the same way on every system.
package subprocess

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/child"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/timers"
)

// Spawner starts processes that the kernel kills when this process ends, for whatever reason.
//
// The kernel ties a child to the thread that started it, not to the process, and would kill the child when that thread
// ends. One goroutine therefore starts all children. It is locked to its thread and lives as long as the spawner.
type Spawner struct {
	requests chan spawnRequest
	done     sync.WaitGroup
}

type spawnRequest struct {
	cmd    *exec.Cmd
	result chan error
}

// NewSpawner starts the thread.
func NewSpawner() *Spawner {
	s := &Spawner{requests: make(chan spawnRequest)}
	self, _ := os.Executable() // if it is unknown, members only start more slowly
	s.done.Go(func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		for r := range s.requests {
			var err error
			if r.cmd.Path == self {
				err = timers.PassOn(r.cmd.Start)
			} else {
				err = r.cmd.Start()
			}
			if err == nil {
				_ = child.Bind(r.cmd.Process) // on an error, the process still ends when its input closes, unless it is paused
			}
			r.result <- err
		}
	})
	return s
}

// Close ends the thread that has started the processes. Call it only after all of them have ended: otherwise, the
// kernel kills the remaining ones.
func (s *Spawner) Close() {
	close(s.requests)
	s.done.Wait()
}

func (s *Spawner) start(cmd *exec.Cmd) error {
	r := spawnRequest{cmd, make(chan error)}
	s.requests <- r
	return <-r.result
}

// Process is one process of a member.
type Process struct {
	cmd *exec.Cmd
	// Closing input ends the process.
	input  io.Closer
	joined sync.WaitGroup
}

// Start starts the program with the member's flags. It calls onLine for each line of the output, and onExit
// after the process has ended. Both functions run on other goroutines.
func (s *Spawner) Start(program string, args, environ []string, onLine func(string), onExit func(error)) (*Process, error) {
	cmd := exec.Command(program, args...)
	cmd.Env = environ
	// The member gets its own process group, so that it does not receive Ctrl-C. Only this program receives it, and
	// then stops all members gracefully.
	cmd.SysProcAttr = child.Attributes(true)
	reader, writer := io.Pipe()
	cmd.Stdout, cmd.Stderr = writer, writer
	input, err := child.Tie(cmd)
	if err != nil {
		return nil, err
	}
	if err := s.start(cmd); err != nil {
		return nil, err
	}
	p := &Process{cmd: cmd, input: input}
	p.joined.Go(func() {
		var lines sync.WaitGroup
		lines.Go(func() { readLines(reader, onLine) })
		err := cmd.Wait()
		writer.Close()
		lines.Wait()
		onExit(err)
	})
	return p, nil
}

// readLines calls fn with each line. Lines longer than 64 KiB are passed in pieces.
func readLines(r io.Reader, fn func(string)) {
	lines := bufio.NewReaderSize(r, 64<<10)
	for {
		text, err := lines.ReadSlice('\n')
		if len(text) > 0 {
			fn(strings.TrimRight(string(text), "\r\n"))
		}
		if err != nil && err != bufio.ErrBufferFull {
			return
		}
	}
}

// Wait blocks until the process has ended and onExit has returned.
func (p *Process) Wait() { p.joined.Wait() }

// PID returns the ID of the process.
func (p *Process) PID() int { return p.cmd.Process.Pid }
