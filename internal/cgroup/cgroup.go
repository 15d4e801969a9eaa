// Package cgroup reads the limits that the control groups of Linux set for this process, as in a container or a service
// of systemd. The limits of the groups above its own apply, too. Each call reads them anew, because they can change.
package cgroup

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// NoLimit is the value of a limit that is not set.
const NoLimit = math.MaxUint64

// Process is the directory of a process in /proc.
type Process string

// Self is this process.
const Self Process = "/proc/self"

// MemoryHigh returns the lowest memory.high, which systemd sets for MemoryHigh=. Above this limit, the kernel does not
// kill the process, but slows it down until it hardly runs. Only cgroup v2 has this limit. With an error, there may be
// lower limits, which could not be read.
func (p Process) MemoryHigh() (uint64, error) { return p.lowest(unified, "memory.high") }

// HasCPULimit reports whether the CPU time is known to be limited. It returns false on systems other than Linux.
func (p Process) HasCPULimit() bool {
	v2, _ := p.lowest(unified, "cpu.max")
	v1, _ := p.lowest("cpu", "cpu.cfs_quota_us")
	return min(v1, v2) != NoLimit
}

// lowest returns the lowest limit in the files with the given name, in the hierarchy of a controller.
func (p Process) lowest(controller, name string) (uint64, error) {
	groups, err := p.groups(controller)
	lowest := uint64(NoLimit)
	for _, group := range groups {
		limit, readErr := readLimit(filepath.Join(group, name))
		lowest = min(lowest, limit)
		err = errors.Join(err, readErr)
	}
	return lowest, err
}

// readLimit reads the first word of a file: a number, or "max" or "-1" for no limit. The file does not exist in the
// topmost group, or if the other version of cgroups manages the resource.
func readLimit(path string) (uint64, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return NoLimit, nil
	}
	if err != nil {
		return NoLimit, err
	}
	value, _, _ := strings.Cut(strings.TrimSpace(string(text)), " ")
	if value == "max" || value == "-1" {
		return NoLimit, nil
	}
	limit, err := strconv.ParseUint(value, 10, 64)
	if err != nil {
		return NoLimit, fmt.Errorf("%s: %w", path, err)
	}
	return limit, nil
}
