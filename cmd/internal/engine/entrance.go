package engine

import (
	"net"
	"time"
)

// entrance is a port at which a program reaches a member. Cluster.ports guards it.
type entrance struct {
	net.Listener   // nil if clients reach the member directly
	to             *port
	from           *program
	served, closed bool
	// placeholders are the two ends of a connection that reserves the number of a port while it refuses clients.
	placeholders []net.Conn
}

// Close closes the port.
func (e *entrance) Close() error {
	for _, conn := range e.placeholders {
		conn.Close()
	}
	e.placeholders = nil
	if e.Listener == nil || e.closed {
		return nil
	}
	e.closed = true
	return e.Listener.Close()
}

// refuse closes a port that the system has chosen, and tries to keep it from choosing the same one for another socket.
func (e *entrance) refuse() {
	e.Close()
	l, err := net.Listen("tcp", e.Addr().String())
	if err != nil {
		return
	}
	defer l.Close()
	if out, err := net.DialTimeout("tcp", l.Addr().String(), time.Second); err == nil {
		e.placeholders = append(e.placeholders, out)
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			if in.RemoteAddr().String() == out.LocalAddr().String() {
				e.placeholders = append(e.placeholders, in)
				return
			}
			in.Close() // a client was faster
		}
	}
}

// reopenLocked serves a closed entrance with a new listener.
func (c *Cluster) reopenLocked(e *entrance, listen func() (net.Listener, error)) error {
	l, err := listen()
	if err == nil {
		e.Close() // releases the placeholders
		e.Listener, e.closed = l, false
		c.serveLocked(e)
	}
	return err
}
