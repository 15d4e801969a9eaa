package tcpport

import (
	"net"
	"syscall"
	"time"
)

// probeTimeout matters only if a firewall drops packets. Otherwise, the system accepts or refuses a connection at once.
const probeTimeout = 250 * time.Millisecond

// ListenAlone is like Listen, but fails with syscall.EADDRINUSE if another server already answers at the address.
//
// Linux refuses such a listener itself. macOS and Windows let 127.0.0.1 and 0.0.0.0 share a port, so that the clients
// of one server would reach the other.
func ListenAlone(network, address string) (net.Listener, error) {
	if a, err := net.ResolveTCPAddr(network, address); err == nil && a.Port != 0 && answers(*a) {
		return nil, &net.OpError{Op: "listen", Net: network, Addr: a, Err: syscall.EADDRINUSE}
	}
	return Listen(network, address)
}

// answers reports whether a server on this machine accepts connections at an address.
func answers(a net.TCPAddr) bool {
	if a.IP == nil || a.IP.IsUnspecified() {
		return answers(net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: a.Port}) ||
			answers(net.TCPAddr{IP: net.IPv6loopback, Port: a.Port})
	}
	dialer := net.Dialer{Timeout: probeTimeout}
	if !a.IP.IsLoopback() {
		dialer.LocalAddr = &net.TCPAddr{IP: a.IP, Zone: a.Zone} // fails for the address of another machine
	}
	conn, err := dialer.Dial("tcp", a.String())
	if err == nil {
		conn.Close()
	}
	return err == nil
}
