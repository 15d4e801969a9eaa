package local

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"github.com/upkeep-kv/upkeep/internal/tcpport"
)

// withPortOwner adds to the error for a port that is in use how to stop the local cluster that has it, if there is one.
func withPortOwner(err error) error {
	used, ok := errors.AsType[*tcpport.InUseError](err)
	if !ok || used.Connection {
		return err
	}
	// The process is upkeep local itself, or one of its members.
	for _, pid := range []int{used.PID, parentOf(used.PID)} {
		if dir := dataDirOf(pid); dir != "" && pid != os.Getpid() {
			return fmt.Errorf("%w\nanother local cluster has this port; end it with: %s", err, commandFor(dir, "stop"))
		}
	}
	return err
}

// dataDirOf returns the data directory whose layoutFile a process has open. Without /proc, it returns "".
func dataDirOf(pid int) string {
	descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // the pattern is valid
	for _, path := range descriptors {
		if target, err := os.Readlink(path); err == nil && filepath.Base(target) == layoutFile {
			return filepath.Dir(target)
		}
	}
	return ""
}

var parentLine = regexp.MustCompile(`(?m)^PPid:\s*(\d+)`)

// parentOf returns the parent of a process, or 0 if it is unknown.
func parentOf(pid int) (parent int) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // after an error, nothing matches
	if found := parentLine.FindSubmatch(status); found != nil {
		parent, _ = strconv.Atoi(string(found[1]))
	}
	return parent
}
