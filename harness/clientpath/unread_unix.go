//go:build unix

package clientpath

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// hasUnread reports whether data has arrived on a connection that this process has not read yet. If the client has closed the connection,
// hasUnread returns true until this process closes it, too.
func hasUnread(conn net.Conn) bool {
	tcp, ok := conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return false
	}
	unread := false
	err = raw.Control(func(fd uintptr) {
		_, _, err := unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_PEEK|unix.MSG_DONTWAIT)
		unread = err == nil
	})
	return err == nil && unread
}
