package httpapi

import (
	"errors"

	"golang.org/x/sys/windows"
)

// isPassing reports whether an error of Accept is temporary. Such errors concern a single connection, or a lack of handles or buffers.
func isPassing(err error) bool {
	return errors.Is(err, windows.WSAEMFILE) || errors.Is(err, windows.WSAENOBUFS) ||
		errors.Is(err, windows.WSAECONNABORTED) || errors.Is(err, windows.WSAECONNRESET)
}
