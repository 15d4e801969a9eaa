package grpcserver

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/stats"
)

// Sizes that HTTP/2 prescribes, or uses until a setting changes them (RFC 9113, section 6.5.2).
const (
	frameHeaderBytes = 9
	frameBytes       = 16 << 10 // the largest payload of a frame, in both directions
	firstWindow      = 64<<10 - 1
	maxWindow        = math.MaxInt32
	tableBytes       = 4 << 10 // the table for header compression
)

// connWindow is the number of bytes that a client may have in flight on a connection. The server renews it as soon as bytes arrive, so
// a call that waits for memory does not delay others. The windows of the streams limit what the server has to keep.
const connWindow = 4 << 20

const (
	// drainTimeout is how long a draining connection accepts calls if the client does not confirm the first GOAWAY frame.
	drainTimeout = 5 * time.Second
	// lingerTime is how long the server waits for the client to close a connection that has ended. If the server closed it first, while
	// bytes of the client are still arriving, TCP would discard the last frames.
	lingerTime = time.Second
)

// state is the stage of a connection's life. It only moves forward.
type state int

const (
	opening   state = iota // the server has not sent its settings yet
	open                   // calls are accepted
	draining               // the client was told to send no more calls; those that are on their way are accepted
	drained                // no more calls are accepted
	lingering              // the last frames are on their way, and the client is expected to close the connection
	closed
)

// conn is a connection to a client.
type conn struct {
	server   *Server
	requests *Intake  // may be nil
	accepted net.Conn // as the listener returned it
	socket   net.Conn // after the handshake; set before the state is open

	lifetime context.Context // canceled when the connection closes
	end      context.CancelFunc
	written  atomic.Int64 // bytes written to the socket

	// Only the reader uses these fields.
	base          context.Context      // has the address and the credentials of the client, and is never canceled
	httpTLS       *tls.ConnectionState // nil unless the connection also serves Config.HTTP
	input         input
	framer        *http2.Framer
	headers       headerReader
	starting      []*call // calls that have arrived since the last read
	unrenewed     int     // bytes received since the window of the connection was last renewed
	settings      int     // SETTINGS frames received since settingsSince
	settingsSince time.Time

	// mu guards the fields below, and those of all calls.
	mu         sync.Mutex
	resume     sync.Cond // signaled when mustPauseLocked may have become false
	state      state
	deadline   *time.Timer      // ends the handshake, the draining or the lingering
	calls      map[uint32]*call // the open streams
	lastStream uint32           // the highest stream that the client has opened
	lastCall   uint32           // the highest stream whose call was accepted
	dropped    mem.BufferSlice  // unsent responses of calls that were reset; see unlockAndFree
	abandoned  int              // handlers that still run although their streams are closed
	callBytes  int64            // approximate memory of the calls
	wide       wideWindows
	pings      pings
	expiries   expiries

	// The frames that wait to be written; see write.go.
	writing      bool   // whether a worker writes to the socket
	control      []byte // encoded frames that need no window
	ready        line
	starved      line
	window       int64 // bytes of DATA that the client permits on the connection
	streamWindow int64 // the window with which its streams start
	encoder      *hpack.Encoder
	block        headerBlock // the output of encoder
	indexed      []indexedField
	answered     func() // called before the first response is written; may be nil
}

func newConn(s *Server, socket net.Conn, requests *Intake) *conn {
	c := &conn{server: s, requests: requests, accepted: socket, calls: map[uint32]*call{}, window: firstWindow, streamWindow: firstWindow}
	c.lifetime, c.end = context.WithCancel(context.Background())
	c.resume.L = &c.mu
	c.encoder = hpack.NewEncoder(&c.block)
	c.deadline = time.AfterFunc(handshakeTimeout, c.close)
	if counted, ok := socket.(interface{ Answered() }); ok {
		c.answered = counted.Answered
	}
	return c
}

// serve is the reader of the connection. It returns when the connection is closed.
func (c *conn) serve() {
	defer c.close()
	if err := c.handshake(); err != nil {
		return
	}
	if observer := c.server.cfg.Stats; observer != nil {
		c.base = observer.TagConn(c.base, &stats.ConnTagInfo{RemoteAddr: c.socket.RemoteAddr(), LocalAddr: c.socket.LocalAddr()})
		observer.HandleConn(c.base, &stats.ConnBegin{})
		defer observer.HandleConn(c.base, &stats.ConnEnd{})
	}
	var broken violation
	isBroken := errors.As(c.readFrames(), &broken)

	c.mu.Lock()
	for _, k := range c.calls {
		k.abortLocked()
	}
	if isBroken {
		c.goAwayLocked(c.lastCall, broken.code, broken.reason)
		c.lingerLocked()
	}
	c.unlockAndFree()
	c.startCalls() // the workers only release these calls, because they are canceled
	if isBroken {
		_, _ = io.Copy(io.Discard, c.socket) // any error means that the connection has ended
	}
}

// handshake sends the settings of the server, and reads the preface of the client.
func (c *conn) handshake() (err error) {
	socket, who := c.accepted, credentials.AuthInfo(nil)
	if creds := c.server.cfg.Credentials; creds != nil {
		if socket, who, err = creds.ServerHandshake(socket); err != nil {
			return err
		}
	}
	if secure, ok := who.(credentials.TLSInfo); ok && c.server.cfg.HTTP != nil {
		c.httpTLS = &secure.State
	}
	remote := socket.RemoteAddr()
	c.base = peer.NewContext(context.Background(), &peer.Peer{
		Addr: &clientAddress{remote, remote.String(), c}, LocalAddr: socket.LocalAddr(), AuthInfo: who,
	})
	c.input = input{from: socket, beforeRead: c.beforeRead}
	c.framer = http2.NewFramer(nil, &c.input)
	c.framer.SetMaxReadFrameSize(frameBytes)
	c.framer.SetReuseFrames()
	c.headers.init()

	c.mu.Lock()
	c.socket, c.state = socket, max(c.state, open)
	c.sendSettingsLocked()
	c.mu.Unlock()

	preface := make([]byte, len(http2.ClientPreface))
	if _, err := io.ReadFull(&c.input, preface); err != nil {
		return err
	}
	if string(preface) != http2.ClientPreface {
		return errors.New("the client does not speak HTTP/2")
	}
	return nil
}

// beforeRead is called when the reader has handled everything that has arrived.
func (c *conn) beforeRead() {
	c.startCalls()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pings.heard = time.Now()
	c.flushLocked()
	c.lingerIfDoneLocked() // the client may have reset the last call
	for c.mustPauseLocked() && c.state != closed {
		c.resume.Wait()
	}
}

// startCalls gives the calls that have arrived to workers.
func (c *conn) startCalls() {
	for _, k := range c.starting {
		c.server.handlers.Add(1)
		c.server.workers.start(k)
	}
	clear(c.starting)
	c.starting = c.starting[:0]
}

// unlockAndFree unlocks the connection, and then frees the responses of the calls that were aborted.
func (c *conn) unlockAndFree() {
	dropped := c.dropped
	c.dropped = nil
	c.mu.Unlock()
	dropped.Free()
}

// drain ends the connection without failing a call. The first GOAWAY frame tells the client to send no more calls. When it has
// acknowledged the ping after this frame, all its calls have arrived, and a second GOAWAY frame names the last one.
func (c *conn) drain() {
	c.mu.Lock()
	established := c.state != opening
	if c.state == open {
		c.state = draining
		c.goAwayLocked(math.MaxInt32, http2.ErrCodeNo, "graceful_stop")
		c.sendControlLocked(http2.FramePing, 0, 0, drainPing[:])
		c.setDeadlineLocked(drainTimeout, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.acceptNoMoreLocked()
		})
	}
	c.mu.Unlock()
	if !established {
		c.close()
	}
}

// acceptNoMoreLocked completes drain.
func (c *conn) acceptNoMoreLocked() {
	if c.state == draining {
		c.state = drained
		c.deadline.Stop()
		c.goAwayLocked(c.lastCall, http2.ErrCodeNo, "graceful_stop")
	}
}

// lingerIfDoneLocked ends a drained connection when its last response has been written.
func (c *conn) lingerIfDoneLocked() {
	if c.state == drained && len(c.calls) == 0 && !c.writing {
		c.lingerLocked()
	}
}

func (c *conn) lingerLocked() {
	if c.state < lingering {
		c.state = lingering
		c.setDeadlineLocked(lingerTime, c.close)
	}
}

// setDeadlineLocked replaces the current deadline: expire is called after d.
func (c *conn) setDeadlineLocked(d time.Duration, expire func()) {
	c.deadline.Stop()
	c.deadline = time.AfterFunc(d, expire)
}

// close closes the connection. The reader then ends its calls. close frees no buffers itself, so the caller may hold any lock except mu.
func (c *conn) close() {
	c.mu.Lock()
	first := c.state != closed
	c.state = closed
	c.deadline.Stop()
	c.pings.stop()
	if c.expiries.timer != nil {
		c.expiries.timer.Stop()
	}
	c.resume.Signal()
	c.mu.Unlock()
	if first {
		c.end()
		c.accepted.Close()
	}
}

// clientAddress is the address of a client, with methods of its connection. Handlers get it from peer.FromContext.
type clientAddress struct {
	net.Addr
	text string // formatted only once, because the server needs it for every write
	conn *conn
}

func (a *clientAddress) String() string { return a.text }

// Disconnect closes the connection, even if the client does not read.
func (a *clientAddress) Disconnect() { a.conn.close() }

// Lifetime returns a context that is canceled when the connection has closed.
func (a *clientAddress) Lifetime() context.Context { return a.conn.lifetime }

// Written returns the number of bytes that were written to the connection so far. It grows only while the client receives data.
func (a *clientAddress) Written() int64 { return a.conn.written.Load() }
