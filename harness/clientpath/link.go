package clientpath

import (
	"bytes"
	"context"
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/upkeep-kv/upkeep/harness/vclock"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

const (
	// outsideHost is the address that members see for clients outside of the bubble.
	outsideHost = "outside"
	chunkBytes  = 64 << 10
	// chunks is the maximum number of chunks under way in one direction. A chunk is the result of one read.
	chunks = 16
	// hangUpTime is how long a client may take, in real time, to close a connection that the member has closed.
	hangUpTime = time.Second
)

// link carries the bytes between a client's TCP connection and a connection in the bubble.
//
// The bytes travel in chunks through the channels toMember and toClient. The channels room and credit limit the number
// of chunks under way, so that sending never blocks the driver.
type link struct {
	bubble *vclock.Bubble
	path   *Path
	at     *endpoint
	tcp    net.Conn
	// data is tcp, or the TLS connection inside it.
	data net.Conn
	// notices is set for gRPC clients, which notice at once that a connection has ended. HTTP/1 clients notice it only
	// with their next request.
	notices bool
	// plainHTTP2 is set while the client is connected and speaks HTTP/2 without TLS. Only then can the link send pings.
	plainHTTP2 atomic.Bool
	pinged     atomic.Bool  // set until the client has answered
	local      atomic.Value // see address

	// These channels were made outside of the bubble. Goroutines on both sides may use them.
	room     chan struct{} // has an element for each chunk on its way to the member
	toClient chan []byte
	pings    chan struct{}

	// These channels were made in the bubble. Only goroutines in the bubble may use them.
	toMember chan []byte
	credit   chan struct{} // has an element for each chunk that may be sent to the client
	cancel   context.CancelFunc

	// requested is set while an HTTP/1 request is on its way to the member; see memberConn.
	requested atomic.Bool
	// endCall ends the HTTP/1 request that the member handles, or is nil if there is none. gRPC calls are counted by
	// the observer instead.
	endCall atomic.Pointer[func()]
}

func newLink(at *endpoint, tcp net.Conn) *link {
	data := tcp
	if config := at.to.path.PortTLS; config != nil {
		data = tls.Server(tcp, config)
	}
	return &link{
		bubble: at.to.path.Bubble, path: at.to.path, at: at, tcp: tcp, data: data,
		room: make(chan struct{}, chunks), toClient: make(chan []byte, chunks), pings: make(chan struct{}, 1),
	}
}

// carry connects a client to a member, and forwards data until one side closes the connection.
func (l *link) carry() {
	b, tcp := l.bubble, l.tcp
	defer tcp.Close()
	buffer := make([]byte, chunkBytes)
	// Dial only after the client has sent something. The member closes silent connections after a timeout, which may
	// pass very fast in virtual time.
	n, err := l.data.Read(buffer)
	if err != nil {
		return
	}
	l.notices = requestLine(buffer[:n]) == nil
	l.plainHTTP2.Store(bytes.HasPrefix(buffer[:n], []byte(http2Preface)))
	if !b.Do(l.open) {
		return
	}
	var writing sync.WaitGroup
	writing.Go(l.write)
	sent := frames{skip: len(http2Preface)}
	for err == nil {
		data := bytes.Clone(buffer[:n])
		select {
		case l.room <- struct{}{}:
		case <-b.Ended():
			err = net.ErrClosed
			continue
		}
		b.Do(func() { l.toMember <- data })
		if l.plainHTTP2.Load() {
			sent.read(data, l.noticeFrame)
		}
		n, err = l.data.Read(buffer)
	}
	b.Do(func() {
		// A paused member does not notice the end of the connection.
		l.path.standIn.closed(l.address())
		l.answered()
		l.cancel()
		close(l.toMember)
	})
	l.plainHTTP2.Store(false)
	writing.Wait()
}

// noticeFrame is called for each frame that the client has sent.
func (l *link) noticeFrame(kind, flags byte) {
	switch {
	case kind == framePing && flags&flagAck != 0:
		l.pinged.Store(false)
	case kind == frameGoAway:
		l.bubble.Do(func() { l.path.standIn.closing(l.address()) })
	}
}

// address returns the address under which the member knows the connection, or "" if the link is not connected to the
// member.
func (l *link) address() string {
	address, _ := l.local.Load().(string)
	return address
}

// ping sends a ping to the client. It returns false if that is impossible, or if the client has not answered the last
// one.
func (l *link) ping() bool {
	if !l.plainHTTP2.Load() || l.pinged.Swap(true) {
		return false
	}
	routine.Signal(l.pings)
	return true
}

func (l *link) awaitsAnswer() bool { return l.plainHTTP2.Load() && l.pinged.Load() }

// reset ends the connection at once. The client gets a connection reset, as if no member were running.
func (l *link) reset() {
	if tcp, ok := l.tcp.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // fails only if the connection has ended
	}
	l.tcp.Close()
}

// write writes the member's bytes to the client.
func (l *link) write() {
	defer l.hangUp()
	written := 0
	var received frames
	for {
		var data []byte
		var pings chan struct{}
		if received.between() {
			pings = l.pings
		}
		select {
		case data = <-l.toClient:
		case <-pings:
			_, _ = l.data.Write(pingFrame) // an error means that the client has disconnected, which carry notices
			continue
		case <-l.bubble.Ended():
		}
		if data == nil {
			return
		}
		if l.plainHTTP2.Load() {
			received.read(data, nil)
		}
		if _, err := l.data.Write(data); err != nil {
			l.tcp.Close() // the client has disconnected; the remaining data is discarded
		}
		// Give credit for several chunks at once, so that the driver has fewer functions to execute.
		if written++; written == chunks/2 {
			written = 0
			l.bubble.Do(func() {
				for range chunks / 2 {
					l.credit <- struct{}{}
				}
			})
		}
	}
}

// hangUp tells the client that the member has closed the connection. A gRPC client then has hangUpTime to close its
// side.
func (l *link) hangUp() {
	if secure, ok := l.data.(*tls.Conn); ok {
		_ = secure.CloseWrite() // fails only if the connection has ended
	}
	tcp, ok := l.tcp.(*net.TCPConn)
	if !ok || !l.notices || tcp.CloseWrite() != nil || tcp.SetReadDeadline(time.Now().Add(l.path.HangUpTime)) != nil {
		l.tcp.Close()
	}
}

// open starts to connect to the member. The driver calls it.
func (l *link) open() {
	ctx, cancel := context.WithCancel(context.Background())
	l.cancel, l.toMember, l.credit = cancel, make(chan []byte, chunks), make(chan struct{}, chunks)
	for range chunks {
		l.credit <- struct{}{}
	}
	go l.join(ctx)
}

// join connects to the member and carries the bytes in both directions until the client or the member disconnects.
func (l *link) join(ctx context.Context) {
	conn, err := l.path.Network.Host(l.at.from.host).Dial(ctx, l.at.to.attached().Address())
	if err != nil {
		close(l.toClient)
	} else {
		l.local.Store(conn.LocalAddr().String())
		go l.receive(conn)
	}
	for data := range l.toMember {
		if isRequest(data) {
			l.path.ShowSizes(ctx, l.at.to.name) // for /metrics
			l.requested.Store(true)
		}
		if err == nil {
			_, err = conn.Write(data)
		}
		<-l.room
	}
	if conn != nil {
		conn.Close()
	}
}

// receive passes the bytes that the member sends to the goroutine that writes them to the client.
func (l *link) receive(conn net.Conn) {
	defer close(l.toClient)
	defer l.answered()
	defer l.local.Store("") // another connection may get the same address
	buffer := make([]byte, chunkBytes)
	for {
		<-l.credit
		n, err := conn.Read(buffer)
		if n > 0 {
			l.toClient <- bytes.Clone(buffer[:n])
		}
		if err != nil {
			return
		}
	}
}

// arrived is called when the member has read bytes. If they begin a request, a frozen clock runs until answered.
func (l *link) arrived() {
	if !l.requested.Swap(false) {
		return
	}
	end := l.at.to.Observer().beginCall(context.Background(), true, vclock.CallTime)
	if last := l.endCall.Swap(&end); last != nil {
		(*last)()
	}
}

func (l *link) answered() {
	if end := l.endCall.Swap(nil); end != nil {
		(*end)()
	}
}

// isRequest reports whether data begins with an HTTP/1 request that the link must count as a call. Requests below /v3
// are counted by the observer, because the gateway turns them into gRPC calls.
func isRequest(data []byte) bool {
	line := requestLine(data)
	return line != nil && !bytes.Contains(line, []byte(" /v3"))
}

// requestLine returns the first line of an HTTP/1 request, or nil if data does not begin with one.
func requestLine(data []byte) []byte {
	line, _, _ := bytes.Cut(data, []byte("\r\n"))
	if !bytes.HasSuffix(line, []byte(" HTTP/1.1")) {
		return nil
	}
	return line
}
