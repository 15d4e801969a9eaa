package tcpport

import "syscall"

// Close frees the port, even if another process has a copy of the socket.
//
// The shutdown comes last, through a copy of our own, so that a waiting Accept returns net.ErrClosed.
func (l listener) Close() error {
	copied, err := l.File()
	if err != nil { // the listener is already closed, or no descriptor is left
		return l.TCPListener.Close()
	}
	defer copied.Close()
	if err := l.TCPListener.Close(); err != nil {
		return err
	}
	return syscall.Shutdown(int(copied.Fd()), syscall.SHUT_RD)
}
