package clientpath

import (
	"net"
	"sync"
	"time"
)

// MemberListener wraps the listener at which a member accepts its clients.
func (p *Path) MemberListener(l net.Listener) net.Listener { return memberListener{l, p} }

type memberListener struct {
	net.Listener
	path *Path
}

func (l memberListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &memberConn{Conn: conn, path: l.path}, nil
}

// memberConn is the member's end of a connection.
//
// It tells the link when the member reads and writes. So a frozen clock runs for an HTTP request only while the member
// handles it, and not while the request or the response waits for an isolated client or a paused member.
//
// It has no read and write timeouts. Virtual time may pass so fast that clients could not send their next bytes in
// time.
type memberConn struct {
	net.Conn
	path *Path

	finding sync.Once
	link    *link // nil if the connection comes from inside the bubble
}

// notify calls f with the link, if there is one. Accept would be too early to find it, because the link may not know
// its address yet. It does once it has sent something, and a member never writes first.
func (c *memberConn) notify(f func(*link)) {
	c.finding.Do(func() { c.link = c.path.linkAt(c.RemoteAddr().String()) })
	if c.link != nil {
		f(c.link)
	}
}

func (c *memberConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.notify((*link).arrived)
	}
	return n, err
}

func (c *memberConn) Write(p []byte) (int, error) {
	c.notify((*link).answered)
	return c.Conn.Write(p)
}

// lasting removes a deadline in the future: it returns the zero time, which means no deadline. It does not change a
// deadline in the past, because members use such a deadline to end a read at once, not as a timeout.
func lasting(t time.Time) time.Time {
	if t.After(time.Now()) {
		return time.Time{}
	}
	return t
}

func (c *memberConn) SetDeadline(t time.Time) error      { return c.Conn.SetDeadline(lasting(t)) }
func (c *memberConn) SetReadDeadline(t time.Time) error  { return c.Conn.SetReadDeadline(lasting(t)) }
func (c *memberConn) SetWriteDeadline(t time.Time) error { return c.Conn.SetWriteDeadline(lasting(t)) }
