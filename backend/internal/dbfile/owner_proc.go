//go:build !darwin && !windows

package dbfile

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// ownerOf returns the process that holds the lock of a file. It first searches the kernel's list of
// locks. On an overlay file system, the file is not found there, because stat reports a different
// device number than the list. ownerOf then searches for a process that has the file open. The PID is
// 0 if no process is found.
func ownerOf(path string) (pid int, command string) {
	info, err := os.Stat(path)
	if err != nil {
		return 0, ""
	}
	if pid = pidFromLocks(info); pid == 0 {
		pid = pidFromDescriptors(info)
	}
	if pid == 0 {
		return 0, ""
	}
	return pid, commandOf(pid)
}

// pidFromLocks searches /proc/locks, which has lines such as
//
//	3: FLOCK  ADVISORY  WRITE 1234 08:01:393222 0 EOF
func pidFromLocks(info os.FileInfo) int {
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0
	}
	f, err := os.Open("/proc/locks")
	if err != nil {
		return 0
	}
	defer f.Close()
	want := fmt.Sprintf("%02x:%02x:%d", uint64(st.Dev)>>8&0xfff, uint64(st.Dev)&0xff, st.Ino)
	for lines := bufio.NewScanner(f); lines.Scan(); {
		fields := strings.Fields(lines.Text())
		if len(fields) >= 6 && fields[1] == "FLOCK" && fields[5] == want {
			if pid, err := strconv.Atoi(fields[4]); err == nil && pid > 0 {
				return pid
			}
		}
	}
	return 0
}

// pidFromDescriptors returns a process that has the file open. This process has opened the file to
// ask for the lock, so it is the answer only if there is no other.
func pidFromDescriptors(info os.FileInfo) (found int) {
	links, err := filepath.Glob("/proc/[0-9]*/fd/*")
	if err != nil {
		return 0
	}
	for _, link := range links {
		open, err := os.Stat(link)
		if err != nil || !os.SameFile(open, info) {
			continue
		}
		if pid, err := strconv.Atoi(strings.Split(link, "/")[2]); err == nil {
			if pid != os.Getpid() {
				return pid
			}
			found = pid
		}
	}
	return found
}

func commandOf(pid int) string {
	name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(name))
}
