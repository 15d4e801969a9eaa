package main

import (
	"fmt"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestProcessors checks that a member uses as many processors as it is allowed to, even if its affinity shrinks while
// it runs, and that GOMAXPROCS takes precedence. The test does not cover the CPU limit of a container. Go reads that
// limit together with the affinity, but rounds it up to at least two processors, so the limit would have no effect on a
// small machine.
func TestProcessors(t *testing.T) {
	t.Run("those there are", func(t *testing.T) {
		t.Setenv("GOMAXPROCS", "")
		pid, metrics := startMember(t)
		// Find out how many processors Go uses by default. The member must use the same number.
		runtime.SetDefaultGOMAXPROCS()
		waitProcessors(t, metrics, runtime.GOMAXPROCS(0))
		bind(t, pid)
		waitProcessors(t, metrics, 1)
	})
	t.Run("those that the user wants", func(t *testing.T) {
		t.Setenv("GOMAXPROCS", "3")
		_, metrics := startMember(t)
		waitProcessors(t, metrics, 3)
	})
}

// startMember returns the process ID of a member and the URL of its metrics.
func startMember(t *testing.T) (pid int, metrics string) {
	t.Helper()
	args := memberArgs(t, t.TempDir())
	p := process(t, nil, args...)
	p.Await("ready to serve client requests")
	return p.Cmd.Process.Pid, strings.TrimPrefix(args[2], "--listen-client-urls=") + "/metrics"
}

var goMaxProcs = regexp.MustCompile(`(?m)^go_sched_gomaxprocs_threads (\d+)$`)

// waitProcessors blocks until the member uses the wanted number of processors. Go reads the limits at most once a
// second.
func waitProcessors(t *testing.T, metrics string, want int) {
	t.Helper()
	var got string
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		_, text := proc.Get(t, metrics)
		found := goMaxProcs.FindStringSubmatch(text)
		if found == nil {
			t.Fatal("the metrics lack go_sched_gomaxprocs_threads")
		}
		if got = found[1]; got == strconv.Itoa(want) {
			return
		}
	}
	t.Fatalf("the member uses %s processors, want %d", got, want)
}

// bind restricts all threads of a process to one processor. New threads inherit the restriction from the thread that
// starts them.
func bind(t *testing.T, pid int) {
	t.Helper()
	var allowed, one unix.CPUSet
	if err := unix.SchedGetaffinity(pid, &allowed); err != nil {
		t.Fatal(err)
	}
	first := 0
	for !allowed.IsSet(first) {
		first++
	}
	one.Set(first)
	for range 2 { // twice, because a thread may start another one in the meantime
		tasks, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", pid))
		if err != nil || len(tasks) == 0 {
			t.Fatalf("the threads of process %d: %v, %v", pid, tasks, err)
		}
		for _, task := range tasks {
			thread, err := strconv.Atoi(filepath.Base(task))
			if err != nil {
				t.Fatal(err)
			}
			if err := unix.SchedSetaffinity(thread, &one); err != nil && err != unix.ESRCH {
				t.Fatal(err)
			}
		}
	}
}
