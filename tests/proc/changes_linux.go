package proc

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// decide asks the function that was passed to Ask about a system call. It then lets the kernel execute the call, or
// kills the process. It handles one call at a time, apart from those that wait because of Hold.
func (c *Changes) decide(call *pendingCall) {
	if h := c.hold.Load(); h != nil {
		if change, ok := c.change(call); ok && h.match(change) {
			h.reach()
			select {
			case <-h.released:
			case <-call.exited:
			}
		}
	}
	c.watch.Lock()
	defer c.watch.Unlock()
	if c.watch.dead == call.exited {
		return // the process was killed, so the call is never made
	}
	if c.watch.fn != nil {
		if change, ok := c.change(call); ok && c.watch.fn(change) {
			c.watch.fn, c.watch.dead = nil, call.exited
			_ = syscall.Kill(processOf(call.pid), syscall.SIGKILL) // the process may have ended already
			return
		}
	}
	call.allow()
}

// change decodes an intercepted system call. It reads the paths from the memory of the calling process. ok reports
// whether the call changes something below the watched directory.
func (c *Changes) change(call *pendingCall) (change Change, ok bool) {
	number := binary.NativeEndian.Uint32(call.data[:])
	argument := func(i int) uint64 { return binary.NativeEndian.Uint64(call.data[16+8*i:]) }
	file := func(i int) string { return linkOf(call.pid, fmt.Sprint("fd/", int32(argument(i)))) }
	at := func(i int) string { return pathOf(call.pid, int32(argument(i)), argument(i+1)) }
	switch number {
	case unix.SYS_FSYNC, unix.SYS_FDATASYNC:
		change = Change{Call: "sync", Path: file(0)}
	case unix.SYS_WRITE, unix.SYS_PWRITE64:
		change = Change{Call: "write", Path: file(0)}
	case unix.SYS_COPY_FILE_RANGE:
		change = Change{Call: "write", Path: file(2)}
	case unix.SYS_FTRUNCATE:
		change = Change{Call: "size", Path: file(0)}
	case unix.SYS_TRUNCATE:
		change = Change{Call: "size", Path: pathOf(call.pid, unix.AT_FDCWD, argument(0))}
	case unix.SYS_FALLOCATE:
		change = Change{Call: "allocate", Path: file(0)}
	case unix.SYS_OPENAT:
		change = Change{Call: "create", Path: at(0)}
	case unix.SYS_MKDIRAT:
		change = Change{Call: "mkdir", Path: at(0)}
	case unix.SYS_UNLINKAT:
		change = Change{Call: "remove", Path: at(0)}
	case unix.SYS_RENAMEAT, unix.SYS_RENAMEAT2:
		change = Change{Call: "rename", Path: at(0), To: at(2)}
	case unix.SYS_LINKAT:
		change = Change{Call: "link", Path: at(0), To: at(2)}
	}
	below := func(path string) bool { return strings.HasPrefix(path, c.under) }
	return change, below(change.Path) || below(change.To)
}

func linkOf(pid uint32, name string) string {
	target, _ := os.Readlink(fmt.Sprintf("/proc/%d/%s", pid, name)) // an error leaves the target empty, which matches no watched path
	return target
}

// pathOf returns the absolute path for a path in the memory of a process.
func pathOf(pid uint32, dir int32, address uint64) string {
	name := textAt(pid, address)
	switch {
	case filepath.IsAbs(name):
		return filepath.Clean(name)
	case dir == unix.AT_FDCWD:
		return filepath.Join(linkOf(pid, "cwd"), name)
	}
	return filepath.Join(linkOf(pid, fmt.Sprint("fd/", dir)), name)
}

// textAt reads a zero-terminated string from the memory of a process.
func textAt(pid uint32, address uint64) string {
	memory, err := os.Open(fmt.Sprintf("/proc/%d/mem", pid))
	if err != nil {
		return ""
	}
	defer memory.Close()
	text := make([]byte, unix.PathMax)
	n, _ := memory.ReadAt(text, int64(address)) // reads less if the next page of memory is not mapped
	text, _, _ = bytes.Cut(text[:n], []byte{0})
	return string(text)
}

// processOf returns the process ID of a thread.
func processOf(thread uint32) int {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", thread))
	if err == nil {
		for line := range strings.Lines(string(status)) {
			var pid int
			if n, _ := fmt.Sscanf(line, "Tgid: %d", &pid); n == 1 {
				return pid
			}
		}
	}
	return int(thread)
}
