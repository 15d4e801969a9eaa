//go:build linux

// Command gate runs a program and lets a supervisor decide about some of its system calls on files. Tests use it to
// simulate a slow disk, or to kill the program just before a change.
//
//	gate syncs upkeep --data-dir …     intercepts every fsync and fdatasync
//	gate changes upkeep --data-dir …   intercepts every call that may change a file or a directory
//
// The command asks the kernel to stop these system calls, using a seccomp filter with a listener, which needs no
// privileges. It sends the listener through the socket at file descriptor 3 and then executes the program. Package
// tests/proc is the supervisor.
//
// A launcher that can only be given the path of a program starts the command through a link named "wrapped". The
// command then intercepts changes, and finds a link "program" and the supervisor's "socket" in the link's directory.
package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

func main() {
	if filepath.Base(os.Args[0]) != "wrapped" {
		run(3)
	}
	dir := filepath.Dir(os.Args[0])
	program, err := os.Readlink(filepath.Join(dir, "program"))
	if err != nil {
		exit(err)
	}
	socket, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		exit(err)
	}
	if err := unix.Connect(socket, &unix.SockaddrUnix{Name: filepath.Join(dir, "socket")}); err != nil {
		exit(err)
	}
	os.Args = slices.Insert(os.Args, 1, "changes", program)
	run(socket)
}

// run sends the listener through a socket, and executes the program. It does not return.
func run(socket int) {
	var numbers []uint32
	if len(os.Args) > 2 {
		numbers = calls()[os.Args[1]]
	}
	if numbers == nil {
		fmt.Fprintln(os.Stderr, "usage: gate syncs|changes PROGRAM [ARGUMENT…]; only package tests/proc runs this command")
		os.Exit(2)
	}
	runtime.LockOSThread() // the filter applies to this thread, and exec keeps it
	said, rights := "ok", []byte(nil)
	if listener, err := install(numbers); err != nil {
		said = err.Error()
	} else {
		rights = unix.UnixRights(listener)
		defer unix.Close(listener)
	}
	if err := unix.Sendmsg(socket, []byte(said), rights, nil, 0); err != nil {
		fmt.Fprintln(os.Stderr, "gate: sending the listener to the test:", err)
		os.Exit(2)
	}
	unix.CloseOnExec(socket)
	path, err := exec.LookPath(os.Args[2])
	if err == nil {
		err = syscall.Exec(path, os.Args[2:], os.Environ())
	}
	exit(err)
}

func exit(err error) {
	fmt.Fprintln(os.Stderr, "gate:", err)
	os.Exit(2)
}

// calls returns the numbers of the intercepted system calls for each mode.
func calls() map[string][]uint32 {
	return map[string][]uint32{
		"syncs": {unix.SYS_FSYNC, unix.SYS_FDATASYNC},
		"changes": {
			unix.SYS_FSYNC, unix.SYS_FDATASYNC, unix.SYS_OPENAT, unix.SYS_RENAMEAT, unix.SYS_RENAMEAT2, unix.SYS_UNLINKAT,
			unix.SYS_MKDIRAT, unix.SYS_LINKAT, unix.SYS_TRUNCATE, unix.SYS_FTRUNCATE, unix.SYS_FALLOCATE, unix.SYS_WRITE,
			unix.SYS_PWRITE64, unix.SYS_COPY_FILE_RANGE,
		},
	}
}

// install makes the kernel stop the given system calls of this thread, and of the program that the thread executes
// later. The caller must send the listener to the supervisor before it executes the program, because exec closes the
// listener.
func install(numbers []uint32) (listener int, err error) {
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, fmt.Errorf("no_new_privs: %w", err)
	}
	const (
		number       = 0        // offset of the system call number in struct seccomp_data
		third        = 16 + 2*8 // offset of the low half of the third argument, on a little-endian machine
		waitKillable = 1 << 5   // SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV: signals of the Go scheduler do not interrupt a stopped call
	)
	program := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: number}}
	stop := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF}
	for _, n := range numbers {
		if n != unix.SYS_OPENAT {
			program = append(program, unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: n, Jf: 1}, stop)
		}
	}
	if slices.Contains(numbers, unix.SYS_OPENAT) { // only calls that may create or truncate a file
		program = append(program,
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_OPENAT, Jf: 3},
			unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: third},
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K, K: unix.O_CREAT | unix.O_TRUNC, Jf: 1}, stop)
	}
	program = append(program, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW})
	filter := unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]}
	var errno syscall.Errno
	for _, extra := range []uintptr{waitKillable, 0} { // older kernels do not support the first flag
		var fd uintptr
		fd, _, errno = unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
			unix.SECCOMP_FILTER_FLAG_NEW_LISTENER|extra, uintptr(unsafe.Pointer(&filter)))
		if errno == 0 {
			return int(fd), nil
		}
	}
	return 0, fmt.Errorf("seccomp: %w", errno)
}
