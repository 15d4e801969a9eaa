package endpoints

import (
	"errors"

	"golang.org/x/sys/windows"
)

// maxSocketPath is the maximum length of the path of a Unix socket in bytes. The system stores the path with a zero at its end.
const maxSocketPath = len(windows.RawSockaddrUnix{}.Path) - 1

// reuseAddress does nothing, because Windows always allows binding an address in TIME_WAIT. SO_REUSEADDR has another meaning there: it
// would take the port away from the process that uses it.
func reuseAddress(uintptr) error { return nil }

func reusePort(uintptr) error {
	return errors.New("--socket-reuse-port: on Windows, several processes cannot listen on the same port")
}

func refused(err error) bool { return errors.Is(err, windows.WSAECONNREFUSED) }
