//go:build !windows

package tty

// EnableEscapeCodes does nothing, because only Windows needs it.
func EnableEscapeCodes() {}
