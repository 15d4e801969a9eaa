//go:build unix

package command

import (
	"bufio"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestJobEndsCompletely checks that a command ends together with the processes that it has started, even if they ignore
// SIGTERM. Without a process group of its own, only Linux can find these processes.
func TestJobEndsCompletely(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	for _, group := range []bool{true, false} {
		if !group && runtime.GOOS != "linux" {
			continue
		}
		for _, trap := range []string{"", `trap "" TERM; `} {
			run := exec.Command("sh", "-c", trap+"sleep 1000 & echo $!; wait")
			out, err := run.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			j, err := startIn(group, run)
			if err != nil {
				t.Fatal(err)
			}
			line, err := bufio.NewReader(out).ReadString('\n')
			if err != nil {
				t.Fatal(err)
			}
			started, err := strconv.Atoi(strings.TrimSpace(line))
			if err != nil {
				t.Fatal(err)
			}
			ended := make(chan error, 1)
			go func() { ended <- run.Wait() }()
			j.end(300 * time.Millisecond)
			<-ended
			for deadline := time.Now().Add(time.Minute); syscall.Kill(started, 0) == nil; time.Sleep(10 * time.Millisecond) {
				if time.Now().After(deadline) {
					t.Errorf("own group %v, %q: process %d still runs", group, trap, started)
					_ = syscall.Kill(started, syscall.SIGKILL)
					break
				}
			}
		}
	}
}

// TestJobReceivesSignalsOnce checks that a command receives the signals that reach only this process. In the foreground of a
// terminal, Ctrl-C reaches the command directly.
func TestJobReceivesSignalsOnce(t *testing.T) {
	// A test in the background of a script ignores SIGINT. The command would inherit this, unless the test handles the signal.
	handled := make(chan os.Signal, 1)
	signal.Notify(handled, os.Interrupt)
	defer signal.Stop(handled)
	for _, c := range []struct {
		group  bool
		signal syscall.Signal
		want   string
	}{
		{true, syscall.SIGTERM, "TERM"}, {true, syscall.SIGINT, "INT"}, {false, syscall.SIGTERM, "TERM"}, {false, syscall.SIGINT, "USR1"},
	} {
		run := exec.Command("sh", "-c", `for s in INT TERM USR1; do trap "echo $s; exit" $s; done; echo ready; while :; do sleep 0.02; done`)
		pipe, err := run.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		j, err := startIn(c.group, run)
		if err != nil {
			t.Fatal(err)
		}
		out := bufio.NewScanner(pipe)
		out.Scan()
		j.pass(c.signal)
		if c.want == "USR1" {
			time.Sleep(100 * time.Millisecond) // so that an earlier signal would arrive first
			_ = run.Process.Signal(syscall.SIGUSR1)
		}
		if out.Scan(); out.Text() != c.want {
			t.Errorf("own group %v: after %v, the command has received %q, want %q", c.group, c.signal, out.Text(), c.want)
		}
		_ = run.Wait()
	}
}
