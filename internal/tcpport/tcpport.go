// Package tcpport opens TCP ports that can be opened again as soon as they are closed. It is for programs that also
// start processes.
//
// A new process has a copy of each socket of its parent until it has loaded its own program. If the parent closes an
// ordinary listener meanwhile, the copy keeps the port in use. On Linux, a shutdown ends the listening for all copies.
// Other systems get an ordinary listener.
package tcpport

import "net"

// Listen is like net.Listen. network must be "tcp", "tcp4" or "tcp6".
func Listen(network, address string) (net.Listener, error) {
	l, err := net.Listen(network, address)
	if err != nil {
		return nil, err
	}
	return listener{l.(*net.TCPListener)}, nil
}

type listener struct{ *net.TCPListener }
