//go:build !windows

package window

// EnableEscapeCodes does nothing, because only Windows needs it.
func EnableEscapeCodes() {}
