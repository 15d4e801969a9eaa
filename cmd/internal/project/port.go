package project

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/upkeep-kv/upkeep/internal/lazyregexp"
	"github.com/upkeep-kv/upkeep/internal/tcpport"
)

// UsingPort returns the data directory of the cluster of another process that listens on a port, or "" if there is
// none. It finds one only on Linux.
func UsingPort(used *tcpport.InUseError) string {
	if used.Connection {
		return ""
	}
	// The process is upkeep local itself, or one of its members.
	for _, pid := range []int{used.PID, parentOf(used.PID)} {
		if dir := dataDirOf(pid); dir != "" && pid != os.Getpid() {
			return dir
		}
	}
	return ""
}

// dataDirOf returns the data directory whose LayoutFile a process has open. Without /proc, it returns "".
func dataDirOf(pid int) string {
	descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // the pattern is valid
	for _, path := range descriptors {
		if target, err := os.Readlink(path); err == nil && filepath.Base(target) == LayoutFile {
			return filepath.Dir(target)
		}
	}
	return ""
}

var parentLine = lazyregexp.New(`(?m)^PPid:\s*(\d+)`)

// parentOf returns the parent of a process, or 0 if it is unknown.
func parentOf(pid int) (parent int) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // after an error, nothing matches
	if found := parentLine.FindStringSubmatch(string(status)); found != nil {
		parent, _ = strconv.Atoi(found[1])
	}
	return parent
}
