//go:build unix

package endpoints

import (
	"errors"

	"golang.org/x/sys/unix"
)

// maxSocketPath is the maximum length of the path of a Unix socket in bytes. The system stores the path with a zero at its end.
const maxSocketPath = len(unix.RawSockaddrUnix{}.Path) - 1

func reuseAddress(socket uintptr) error {
	return unix.SetsockoptInt(int(socket), unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)
}

func reusePort(socket uintptr) error {
	return unix.SetsockoptInt(int(socket), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1)
}

func refused(err error) bool { return errors.Is(err, unix.ECONNREFUSED) }
