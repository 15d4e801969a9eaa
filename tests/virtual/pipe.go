package virtual

import (
	"net"
	"sync"
)

// PipeListener accepts the in-memory connections that its method Dial creates. They have no buffers, and unlike
// sockets, they let virtual time advance while a goroutine waits for them.
type PipeListener struct {
	conns chan net.Conn
	once  sync.Once
	done  chan struct{}
}

// NewPipeListener returns an open listener. It must be called in the bubble that uses the listener.
func NewPipeListener() *PipeListener {
	return &PipeListener{conns: make(chan net.Conn), done: make(chan struct{})}
}

// Dial returns a connection when the other end has been accepted or the listener is closed.
func (l *PipeListener) Dial() net.Conn {
	near, far := net.Pipe()
	select {
	case l.conns <- far:
	case <-l.done:
		far.Close()
	}
	return near
}

func (l *PipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *PipeListener) Close() error {
	l.once.Do(func() { close(l.done) })
	return nil
}

func (l *PipeListener) Addr() net.Addr { return &net.UnixAddr{Name: "pipe", Net: "unix"} }
