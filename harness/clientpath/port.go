package clientpath

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/tcpport"
)

// Member is whatever serves the calls that arrive at a port.
type Member interface {
	// Address returns the address at which it listens in the network.
	Address() string
	// Accepts reports whether it takes connections. It is called outside of the bubble.
	Accepts() bool
	// Blocked reports whether a defragmentation keeps it from answering.
	Blocked() bool
	// BlockBy calls defragment, and records that the member is blocked for the given time.
	BlockBy(ctx context.Context, length time.Duration, defragment func() error) (until time.Time, err error)
	// Client returns a client whose calls are not observed.
	Client() *clientv3.Client
}

// Port is the place at which clients reach one member.
type Port struct {
	path      *Path
	number    int
	name      string
	main      endpoint
	member    Member
	down      atomic.Bool
	downloads atomic.Int64
}

// Attach sets the member behind the port.
func (p *Port) Attach(m Member) {
	p.path.mu.Lock()
	defer p.path.mu.Unlock()
	p.member = m
}

func (p *Port) attached() Member {
	p.path.mu.Lock()
	defer p.path.mu.Unlock()
	return p.member
}

// Address returns the address of the main endpoint, or "" if there is none.
func (p *Port) Address() string {
	p.path.mu.Lock()
	defer p.path.mu.Unlock()
	if p.main.Listener == nil {
		return ""
	}
	return p.main.Addr().String()
}

// Observer returns the observer that the member must install.
func (p *Port) Observer() Observer { return Observer{p.path, p} }

// SetDown records whether the member is stopped. Connections of clients are then reset.
func (p *Port) SetDown(down bool) {
	p.path.mu.Lock()
	p.down.Store(down)
	p.path.mu.Unlock()
	if down {
		p.path.Faults.Unblock(p.name)
	}
}

// client returns the member's client, or nil while the member is stopped.
func (p *Port) client() *clientv3.Client {
	p.path.mu.Lock()
	defer p.path.mu.Unlock()
	if p.down.Load() || p.member == nil {
		return nil
	}
	return p.member.Client()
}

func (p *Port) blocked() bool {
	m := p.attached()
	return m != nil && m.Blocked()
}

// Downloading reports whether a client reads a snapshot of the member. A defragmentation of etcd waits for that.
func (p *Port) Downloading() bool { return p.downloads.Load() > 0 }

// Sync opens the endpoints if the member accepts connections. Otherwise it closes them, so that the system refuses
// clients.
func (p *Port) Sync() (err error) {
	p.path.mu.Lock()
	defer p.path.mu.Unlock()
	wanted := p.member.Accepts() || p.path.replacing.Load()
	for _, e := range p.path.endpointsLocked() {
		switch {
		case p.path.mu.closed || e.to != p || e.Listener == nil || e.closed != wanted:
		case wanted:
			err = errors.Join(err, p.reopenLocked(e))
		case e == &p.main:
			err = errors.Join(err, e.Close())
		default:
			e.refuse()
		}
	}
	return err
}

func (p *Port) reopenLocked(e *endpoint) (err error) {
	var l net.Listener
	if e == &p.main {
		l, err = p.path.Listen(p.number)
	} else {
		l, err = tcpport.Listen("tcp", e.Addr().String())
	}
	if err == nil {
		e.Close() // releases the placeholders
		e.Listener, e.closed = l, false
		p.path.serveLocked(e)
	}
	return err
}

// endpoint is a TCP port at which one Client reaches one member.
type endpoint struct {
	net.Listener   // nil if clients reach the member directly
	to             *Port
	from           *Client
	served, closed bool
	// placeholders are the two ends of a connection that reserves the number of a port while it refuses clients.
	placeholders []net.Conn
}

// Close closes the port.
func (e *endpoint) Close() error {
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
func (e *endpoint) refuse() {
	e.Close()
	l, err := tcpport.Listen("tcp", e.Addr().String())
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
