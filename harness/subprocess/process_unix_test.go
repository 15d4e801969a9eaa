//go:build unix

package subprocess

import (
	"os/exec"
	"slices"
	"testing"
)

func TestExitCode(t *testing.T) {
	p, err := Start(exec.Command("sh", "-c", "exit 3"))
	if err != nil {
		t.Fatal(err)
	}
	p.Wait()
	if p.ExitCode() != 3 || p.Err() == nil {
		t.Errorf("the exit code is %d, and the error %v", p.ExitCode(), p.Err())
	}
	if err := p.Kill(); err != nil {
		t.Errorf("killing a process that has ended: %v", err)
	}
}

// A member that is paused still ends on Terminate, together with its child, which keeps the output open.
func TestTerminatePausedMember(t *testing.T) {
	var events []string
	started := make(chan struct{})
	onLine := func(line string) {
		events = append(events, line)
		close(started)
	}
	onExit := func(error) { events = append(events, "exited") }
	p, err := StartMember("sh", []string{"-c", "sleep 3600 & echo started; wait"}, nil, onLine, onExit)
	if err != nil {
		t.Fatal(err)
	}
	<-started
	if err := p.Pause(); err != nil {
		t.Error(err)
	}
	if err := p.Terminate(); err != nil {
		t.Error(err)
	}
	p.Wait()
	if !slices.Equal(events, []string{"started", "exited"}) || p.WasKilled() {
		t.Errorf("the events are %q; killed: %v", events, p.WasKilled())
	}
}

func TestMissingMember(t *testing.T) {
	if _, err := StartMember(t.TempDir()+"/missing", nil, nil, nil, nil); err == nil {
		t.Error("a program that does not exist has started")
	}
}
