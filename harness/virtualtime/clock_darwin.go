package virtualtime

import "golang.org/x/sys/unix"

// awakeClock is not CLOCK_MONOTONIC, because that one runs on while a Mac sleeps.
const awakeClock = unix.CLOCK_UPTIME_RAW
