package local

import (
	"fmt"
	"net"
	"strconv"
	"sync"

	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/internal/tcpport"
)

// openUsualPort lets the clusters of a search also serve etcd's usual port, which many suites have in their source. The
// port stays open between the runs, so that no other server gets it.
func (e *explorer) openUsualPort() {
	var listeners []net.Listener
	for _, host := range []string{"127.0.0.1", "::1"} {
		if e.given["base-port"] {
			break
		}
		address := net.JoinHostPort(host, strconv.Itoa(localcluster.DefaultPort))
		l, err := tcpport.ListenAlone("tcp", address)
		if err == nil {
			listeners = append(listeners, l)
		} else if tcpport.InUse(err) { // otherwise, the machine lacks this address
			e.progress.warn(fmt.Sprintf("%v. Tests that use %s will write to that server, and are not explored; "+
				"if yours do, press Ctrl-C, and stop it first", tcpport.Explain(err, address), address))
			break
		}
	}
	e.usual = newMorePorts(listeners...)
	e.atEnd(e.usual.close)
}

// morePorts accepts connections on several listeners.
type morePorts struct {
	arrivals chan net.Conn
	closed   chan struct{}
	close    func() error
}

func newMorePorts(listeners ...net.Listener) *morePorts {
	p := &morePorts{arrivals: make(chan net.Conn), closed: make(chan struct{})}
	for _, l := range listeners {
		go p.accept(l)
	}
	// Virtual time may call this, and cannot wait for goroutines outside. They end with their listeners.
	p.close = sync.OnceValue(func() error {
		close(p.closed)
		for _, l := range listeners {
			l.Close()
		}
		return nil
	})
	if len(listeners) == 0 {
		_ = p.close() // never fails
	}
	return p
}

func (p *morePorts) accept(l net.Listener) {
	for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
		select {
		case p.arrivals <- conn:
		case <-p.closed:
			conn.Close()
		}
	}
}

func (p *morePorts) isOpen() bool {
	select {
	case <-p.closed:
		return false
	default:
		return true
	}
}

// listenFunc opens the client port of the member with the given number.
type listenFunc = func(number int) (net.Listener, error)

// extend returns a function like listen, whose first member also gets the connections to these ports.
func (p *morePorts) extend(listen listenFunc) listenFunc {
	return func(number int) (net.Listener, error) {
		l, err := listen(number)
		if err != nil || number > 1 || !p.isOpen() {
			return l, err
		}
		return extended{l, newMorePorts(l), p}, nil
	}
}

// extended is a listener that also accepts the connections to other ports, but does not close those.
type extended struct {
	net.Listener
	own, others *morePorts
}

func (l extended) Accept() (net.Conn, error) {
	select {
	case conn := <-l.own.arrivals:
		return conn, nil
	case conn := <-l.others.arrivals:
		return conn, nil
	case <-l.own.closed:
		return nil, net.ErrClosed
	}
}

func (l extended) Close() error { return l.own.close() }
