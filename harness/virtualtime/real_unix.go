//go:build unix

package virtualtime

import (
	"time"

	"golang.org/x/sys/unix"
)

// Real returns the machine's monotonic clock, even in a bubble. Only differences between two
// values are meaningful. Like the timers of Go, the clock stops while the machine sleeps.
func Real() time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(awakeClock, &now); err != nil {
		panic(err) // cannot fail: the system has this clock
	}
	return time.Duration(now.Nano())
}
