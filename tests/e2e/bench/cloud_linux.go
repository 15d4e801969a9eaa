package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// A basic cloud volume has these limits, for reading and for writing each.
const cloudBytesPerSecond, cloudOperationsPerSecond = 125 << 20, 3000

const cgroups = "/sys/fs/cgroup"

// cloudLimits lists the cgroups that limit the memory and the disk of a member.
type cloudLimits []string

// newCloudLimits creates the cgroups for a member whose files are in dir.
func newCloudLimits(dir string, memoryBytes int64) (limits cloudLimits, err error) {
	disk, err := diskOf(dir)
	if err != nil {
		return nil, err
	}
	memory := fmt.Sprint(memoryBytes)
	bandwidth := fmt.Sprint(disk, " ", cloudBytesPerSecond)
	operations := fmt.Sprint(disk, " ", cloudOperationsPerSecond)
	settings := map[string]map[string]string{ // by the controller of cgroups v1
		"memory": {"memory.limit_in_bytes": memory},
		"blkio": {
			"blkio.throttle.read_bps_device": bandwidth, "blkio.throttle.write_bps_device": bandwidth,
			"blkio.throttle.read_iops_device": operations, "blkio.throttle.write_iops_device": operations,
		},
	}
	if _, err := os.Stat(filepath.Join(cgroups, "cgroup.controllers")); err == nil { // cgroups v2
		io := fmt.Sprintf("%s rbps=%d wbps=%[2]d riops=%d wiops=%[3]d",
			disk, cloudBytesPerSecond, cloudOperationsPerSecond)
		settings = map[string]map[string]string{"": {"memory.max": memory, "io.max": io}}
	}
	for controller, files := range settings {
		group, err := os.MkdirTemp(filepath.Join(cgroups, controller, ownCgroup(controller)), "upkeep-bench")
		if err == nil {
			limits = append(limits, group)
			err = writeSettings(group, files)
		}
		if err != nil {
			limits.remove()
			return nil, err
		}
	}
	return limits, nil
}

// ownCgroup returns the cgroup of this process for a controller of cgroups v1. For v2 it returns the root, because a
// cgroup with processes cannot have children with limits.
func ownCgroup(controller string) string {
	own, _ := os.ReadFile("/proc/self/cgroup") // without it, the root will do
	for line := range strings.Lines(string(own)) {
		if _, path, found := strings.Cut(line, ":"+controller+":"); found && controller != "" {
			return strings.TrimSpace(path)
		}
	}
	return ""
}

func writeSettings(group string, files map[string]string) (err error) {
	for name, value := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(group, name), []byte(value), 0))
	}
	return err
}

// diskOf returns the numbers of the disk that contains dir, such as "8:0". A partition cannot be limited by itself.
func diskOf(dir string) (string, error) {
	var stat unix.Stat_t
	if err := unix.Stat(dir, &stat); err != nil {
		return "", err
	}
	device := fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(uint64(stat.Dev)), unix.Minor(uint64(stat.Dev)))
	if _, err := os.Stat(device + "/partition"); err == nil {
		device += "/.."
	}
	numbers, err := os.ReadFile(device + "/dev")
	if err != nil {
		return "", fmt.Errorf("%s is not on a disk; choose another --dir: %w", dir, err)
	}
	return strings.TrimSpace(string(numbers)), nil
}

// wrapper returns a command that runs the words after it within the limits.
func (l cloudLimits) wrapper() []string {
	const script = `while [ "$1" != -- ]; do echo $$ >"$1/cgroup.procs"; shift; done; shift; exec "$@"`
	return append(append([]string{"sh", "-ec", script, "sh"}, l...), "--")
}

func (l cloudLimits) remove() {
	for _, group := range l {
		_ = os.Remove(group) // an empty cgroup does no harm
	}
}

// evict removes the files in a directory from the page cache.
func evict(dir string) error {
	writeAll()
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	})
}
