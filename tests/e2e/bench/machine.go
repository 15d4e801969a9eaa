package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// machineFacts describes the machine on which the results were measured.
func machineFacts(dir string) (string, error) {
	kernel, memoryBytes, err := system()
	if err != nil {
		return "", err
	}
	median, longest, err := syncTimes(dir, nil)
	if err != nil {
		return "", err
	}
	var s strings.Builder
	fmt.Fprintf(&s, "- CPU: %s, %d logical\n", cpuModel(), runtime.NumCPU())
	fmt.Fprintf(&s, "- memory: %s\n", humanize.IBytes(memoryBytes))
	fmt.Fprintf(&s, "- kernel: %s, %s\n", kernel, runtime.GOARCH)
	fmt.Fprintf(&s, "- data on: %s, fdatasync of 4 KiB takes %s, and at most %s in %s without other load\n", fileSystem(dir), median, longest, syncsFor)
	// The load average shows whether other programs were busy, which affects the results.
	fmt.Fprintf(&s, "- load average before the start: %s\n", loadAverage())
	fmt.Fprintf(&s, "- client: built with %s, on the same machine, %d nice levels of priority above the servers\n",
		runtime.Version(), preference())
	return s.String(), nil
}

// normalPriority returns a command with normal priority.
func normalPriority(ctx context.Context, name string, args ...string) *exec.Cmd {
	if n := preference(); n > 0 {
		name, args = "nice", append([]string{"-n", strconv.Itoa(n), name}, args...)
	}
	return exec.CommandContext(ctx, name, args...)
}

// lowPriority returns a command with the lowest priority. It is used for programs that would normally run on another
// machine, so that they take no processor time from the measured servers.
func lowPriority(ctx context.Context, name string, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "nice", append([]string{"-n", "40", name}, args...)...)
}

func loadAverage() string {
	text, _ := os.ReadFile("/proc/loadavg")
	fields := strings.Fields(string(text))
	if len(fields) < 2 {
		return "unknown"
	}
	return fmt.Sprintf("%s (1 minute), %s (5 minutes)", fields[0], fields[1])
}

func cpuModel() string {
	info, _ := os.ReadFile("/proc/cpuinfo")
	for _, line := range strings.Split(string(info), "\n") {
		if name, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == "model name" {
			return strings.TrimSpace(value)
		}
	}
	return "unknown"
}

// syncsFor is the duration of the measurement. It is long enough to include the writes that the kernel does every five
// seconds. syncPause is the idle time of the disk between two syncs.
const syncsFor, syncPause = 11 * time.Second, 2 * time.Millisecond

// syncTimes measures fdatasync. A member syncs its log before it acknowledges a write, so its puts cannot be faster
// than a sync. The file is allocated before the measurement, like the segments of a log. Times at which a processor stood
// still do not count; machine may be nil.
func syncTimes(dir string, machine *standstills) (median, longest time.Duration, err error) {
	file, err := vfs.OS{}.Create(filepath.Join(dir, "sync"))
	if err != nil {
		return 0, 0, err
	}
	defer os.Remove(file.Name())
	defer file.Close()
	const page, pages = 4096, 256
	if _, err := file.Write(make([]byte, pages*page)); err != nil {
		return 0, 0, err
	}
	if err := file.Sync(); err != nil {
		return 0, 0, err
	}
	var samples []time.Duration
	for began := time.Now(); time.Since(began) < syncsFor; time.Sleep(syncPause) {
		start := time.Now()
		if _, err := file.WriteAt(make([]byte, page), int64(len(samples)%pages)*page); err != nil {
			return 0, 0, err
		}
		if err := file.Datasync(); err != nil {
			return 0, 0, err
		}
		end := time.Now()
		samples = append(samples, end.Sub(start)-machine.within(start, end))
	}
	slices.Sort(samples)
	return samples[len(samples)/2].Round(time.Microsecond), samples[len(samples)-1].Round(100 * time.Microsecond), nil
}
