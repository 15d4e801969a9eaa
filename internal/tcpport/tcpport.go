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
