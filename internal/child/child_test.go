package child

import (
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"testing"
	"time"
)

// TestMain also implements the child process, which exits with code 7 when it receives a signal.
func TestMain(m *testing.M) {
	if os.Getenv("UPKEEP_TEST_CHILD") == "" {
		os.Exit(m.Run())
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt)
	EndWithParent(signals)
	select {
	case <-signals:
		os.Exit(7)
	case <-time.After(time.Minute):
	}
}

// TestTie checks that a child ends when the parent's end of the pipe is closed, but not earlier. The pipe closes when
// the parent dies.
func TestTie(t *testing.T) {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "UPKEEP_TEST_CHILD=1")
	pipe, err := Tie(cmd)
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() { defer close(ended); _ = cmd.Wait() }()
	select {
	case <-ended:
		t.Fatalf("the child ended by itself: %v", cmd.ProcessState)
	case <-time.After(100 * time.Millisecond):
	}
	pipe.Close()
	<-ended
	if code := cmd.ProcessState.ExitCode(); code != 7 {
		t.Errorf("the child ended with %d", code)
	}
}

func TestEnviron(t *testing.T) {
	before := len(os.Environ())
	t.Setenv(variable, "1")
	if got := Environ(); len(got) != before || slices.Contains(got, variable+"=1") {
		t.Errorf("%d variables, want %d without the one that Tie sets: %q", len(got), before, got)
	}
}
