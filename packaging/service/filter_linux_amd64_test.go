// Package service contains a systemd unit and other files for running a member as a service. Its
// test checks that the system calls allowed by the unit are sufficient for a member.
package service

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

// filteredProgram is the environment variable that makes this test binary execute another program
// under the filter of the unit. Its value is the path of that program.
const filteredProgram = "TEST_FILTERED_PROGRAM"

func TestMain(m *testing.M) {
	if program := os.Getenv(filteredProgram); program != "" {
		fmt.Fprintln(os.Stderr, "starting under a filter:", execFiltered(program))
		os.Exit(2)
	}
	os.Exit(m.Run())
}

// execFiltered executes a program in place of this process. The kernel kills the program at its
// first system call that is not in systemService.
func execFiltered(program string) error {
	// The filter applies only to the thread that installs it, and remains in effect after exec. So
	// exec must run on that thread.
	runtime.LockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	const number = 0 // offset of the system call number in struct seccomp_data
	rules := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: number}}
	for _, call := range systemService {
		rules = append(rules, unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: call, Jf: 1},
			unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW})
	}
	rules = append(rules, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_KILL_PROCESS})
	filter := unix.SockFprog{Len: uint16(len(rules)), Filter: &rules[0]}
	if err := unix.Prctl(unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&filter)), 0, 0); err != nil {
		return err
	}
	return syscall.Exec(program, append([]string{program}, os.Args[1:]...), os.Environ())
}

// filteredUpkeep returns the path of a script that runs upkeep under the filter.
func filteredUpkeep(t *testing.T) string {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "upkeep")
	script := fmt.Sprintf("#!/bin/sh\n%s='%s' exec '%s' \"$@\"\n", filteredProgram, upkeep(t), self)
	if err := os.WriteFile(path, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

// upkeep builds upkeep, and returns the path of the program. tests/prove runs this test with
// changed sources, which it passes as an overlay for `go build`.
func upkeep(t *testing.T) string {
	t.Helper()
	changed := os.Getenv("UPKEEP_TEST_OVERLAY")
	if changed == "" {
		return proc.Build(t, "upkeep")
	}
	path := filepath.Join(t.TempDir(), "upkeep")
	out, err := exec.Command("go", "build", "-overlay", changed, "-o", path, "github.com/upkeep-kv/upkeep/cmd/upkeep").CombinedOutput()
	if err != nil {
		t.Fatalf("building upkeep: %v\n%s", err, out)
	}
	return path
}

// TestFilter checks that with the allowed system calls, members perform every kind of maintenance,
// and restart after they were killed.
func TestFilter(t *testing.T) {
	unit, err := os.ReadFile("upkeep.service")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(unit), "\nSystemCallFilter=@system-service\n") {
		t.Fatal("the unit uses a different filter than this test")
	}
	repository := filepath.Join(t.TempDir(), "backups")
	c := proc.Start(t, filteredUpkeep(t), 3, "--upkeep-backup-to", repository, "--upkeep-settle=0s")
	ctl := proc.Build(t, "upkeepctl")
	run := func(args ...string) {
		t.Helper()
		out, err := exec.Command(ctl, append([]string{"--endpoints", c.Members[0].ClientURL, "--command-timeout=60s"}, args...)...).CombinedOutput()
		if err != nil {
			t.Fatalf("upkeepctl %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	for i := range 60 {
		if _, err := c.Client().Put(t.Context(), fmt.Sprint("key", i), strings.Repeat("v", 3<<10)); err != nil {
			t.Fatal(err)
		}
	}
	c.Kill()
	c.Restart()
	saved := filepath.Join(t.TempDir(), "saved.db")
	run("snapshot", "save", saved)
	run("del", "key1", "--prefix")
	run("compaction", "60", "--physical")
	run("maintenance", "run", "defrag", "--cluster", "--follow")
	run("maintenance", "run", "recover", "--follow")
	run("maintenance", "check")
	run("maintenance", "rebuild", "m1")
	run("backup", "run", "--full")
	run("backup", "run")
	run("backup", "verify", "--all")
	info, err := snapshot.Status(t.Context(), saved, snapshot.FileOptions{})
	if err != nil {
		t.Fatal(err)
	}
	run("restore", "--online", saved, "--confirm", fmt.Sprintf("%x", info.Hash))
	c.Stop()
	c.Restart()
	run("get", "key59")
}
