package timers

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	usual   = 50 * time.Microsecond // the default of Linux
	relaxed = time.Millisecond
)

// Relax sets the timer slack of all threads to 1 ms. Threads inherit the slack from the thread that starts them, but
// Go's monitor thread already exists when main runs. Relax therefore executes the program again, in the same process
// and with the same arguments. Call it early, because everything before this call happens twice.
//
// Relax does nothing if the service manager or the shell has set a different slack, or if the program runs under a
// debugger, which would lose track of it. If a system call fails, the member runs with the default slack and uses more
// processor time.
func Relax() {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if slack() != usual || isTraced() {
		return
	}
	self := ownPath()
	if self == "" || unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(relaxed), 0, 0, 0) != nil || slack() != relaxed {
		return
	}
	_ = syscall.Exec(self, os.Args, os.Environ()) // returns only if it fails
}

// ownPath returns a path that executes this program under the current name of the process, or "" if it finds none.
// Linux takes the name from the path, which may be a link such as etcd, and scripts look for that name with pgrep.
func ownPath() string {
	name, _ := os.ReadFile("/proc/self/comm") // after an error here or below, no path matches
	running, _ := os.Stat("/proc/self/exe")
	resolved, _ := os.Executable()
	called, _ := exec.LookPath(os.Args[0])
	for _, path := range []string{resolved, called} {
		keepsName := fmt.Sprintf("%.15s\n", filepath.Base(path)) == string(name) // Linux keeps 15 bytes
		if file, err := os.Stat(path); err == nil && keepsName && os.SameFile(file, running) {
			return path
		}
	}
	return ""
}

// PassOn calls start, which starts this program in a new process. That process inherits the relaxed slack, so it need not execute the program
// twice. The caller must be locked to its thread.
func PassOn(start func() error) error {
	if slack() == usual && unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(relaxed), 0, 0, 0) == nil {
		defer func() { _ = unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(usual), 0, 0, 0) }()
	}
	return start()
}

// slack returns the timer slack of this thread, or 0 if it cannot be read.
func slack() time.Duration {
	ns, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil {
		return 0
	}
	return time.Duration(ns)
}

func isTraced() bool {
	status, err := os.ReadFile("/proc/self/status")
	return err != nil || !bytes.Contains(status, []byte("\nTracerPid:\t0\n"))
}
