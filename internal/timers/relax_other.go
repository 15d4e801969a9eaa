//go:build !linux

package timers

// Relax does nothing on this system.
func Relax() {}

// PassOn calls start.
func PassOn(start func() error) error { return start() }
