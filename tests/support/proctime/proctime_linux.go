// Package proctime reads the processor time of a running process on Linux.
package proctime

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// Of returns the processor time that a process has used so far, in user and in system mode. Unlike /proc/PID/stat, it
// is not rounded to 10 ms.
func Of(pid int) (time.Duration, error) {
	clock := int32(^pid<<3 | 2) // as in clock_getcpuclockid(3); 2 selects the scheduler's exact account
	var used unix.Timespec
	if err := unix.ClockGettime(clock, &used); err != nil {
		return 0, fmt.Errorf("reading the processor time of process %d: %w", pid, err)
	}
	return time.Duration(used.Nano()), nil
}
