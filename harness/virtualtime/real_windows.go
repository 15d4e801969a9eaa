package virtualtime

import (
	"time"

	"golang.org/x/sys/windows"
)

// Real returns the machine's monotonic clock, even in a bubble. Only differences between two
// values are meaningful.
func Real() time.Duration { return windows.DurationSinceBoot() }
