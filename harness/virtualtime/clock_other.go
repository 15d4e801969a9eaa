//go:build unix && !darwin

package virtualtime

import "golang.org/x/sys/unix"

const awakeClock = unix.CLOCK_MONOTONIC
