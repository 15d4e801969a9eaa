//go:build !linux

package vfs

import "time"

// Forget has no effect on this system.
func Forget([]byte, func(time.Duration)) {}
