package proc

import (
	"bytes"
	"fmt"
	"os/exec"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/harness/subprocess"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// Needs skips the test if one of the programs is not installed.
func Needs(t testing.TB, programs ...string) {
	t.Helper()
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed", program)
		}
	}
}

// Run runs a command that must succeed, and returns its standard output and standard error.
func Run(t testing.TB, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

// Process is a program that runs in the background and is not a member, such as a client or a proxy.
type Process struct {
	Cmd *exec.Cmd

	t       testing.TB
	output  Buffer
	awaited int // offset in the output after the last match of Await
	process *subprocess.Process
}

// Spawn starts a command, and kills it at the end of the test. It collects the standard output, and also the standard
// error unless cmd.Stderr is set.
func Spawn(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p := &Process{Cmd: cmd, t: t}
	cmd.Stdout = &p.output
	if cmd.Stderr == nil {
		cmd.Stderr = &p.output
	}
	if cmd.WaitDelay == 0 {
		cmd.WaitDelay = patience // for processes that the program leaves behind, which keep its output open
	}
	var err error
	if p.process, err = subprocess.Start(cmd); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	return p
}

// Output returns the output that has been collected so far.
func (p *Process) Output() string { return p.output.String() }

// Ended reports whether the process has ended.
func (p *Process) Ended() bool { return routine.Closed(p.process.Exited()) }

// Await waits until the output matches a regular expression, and returns the match and its groups. Each call continues
// after the match of the previous one. The test fails if the process ends without such output.
func (p *Process) Await(pattern string) (match []string) {
	p.t.Helper()
	re := regexp.MustCompile(pattern)
	wait.ForSuccess(p.t, "output that matches "+pattern, func() error {
		ended, rest := p.Ended(), p.Output()[p.awaited:]
		if match = re.FindStringSubmatch(rest); match != nil {
			p.awaited += re.FindStringIndex(rest)[1]
			return nil
		}
		if ended {
			p.t.Fatalf("%s ended without output that matches %s:\n%s", p.Cmd, pattern, rest)
		}
		return fmt.Errorf("the output is\n%s", rest)
	})
	return match
}

// WaitExit waits until the process ends, and returns its exit code. The code is -1 if a signal has ended the process.
func (p *Process) WaitExit() int {
	p.t.Helper()
	select {
	case <-p.process.Exited():
	case <-time.After(4 * patience): // some commands wait for the maintenance of a whole cluster
		p.t.Fatalf("%s did not end:\n%s", p.Cmd, p.Output())
	}
	return p.process.ExitCode()
}

// Kill ends the process with SIGKILL and waits for its end. It does nothing if the process has already ended.
func (p *Process) Kill() {
	_ = p.process.Kill() // fails only for a process of another user
	p.process.Wait()
}

// Stop sends SIGTERM to the process, and returns its exit code like WaitExit.
func (p *Process) Stop() int {
	p.t.Helper()
	_ = p.process.Terminate() // after an error, WaitExit fails the test
	return p.WaitExit()
}

// Buffer collects output, which may be read while it is being written. The zero value is ready for use.
type Buffer struct {
	limit int // if it is not 0, only the last limit bytes are kept

	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *Buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.buf.Write(p)
	if b.limit > 0 && b.buf.Len() > b.limit {
		b.buf.Next(b.buf.Len() - b.limit)
	}
	return len(p), nil
}

func (b *Buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}
