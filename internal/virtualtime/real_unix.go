//go:build unix

package virtualtime

import (
	"time"

	"golang.org/x/sys/unix"
)

// Real returns the machine's monotonic clock, even in a bubble. Only differences between two
// values are meaningful.
func Real() time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &now); err != nil {
		panic(err) // cannot fail: every Unix system has this clock
	}
	return time.Duration(now.Nano())
}
