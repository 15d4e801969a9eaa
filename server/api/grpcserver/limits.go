package grpcserver

import (
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Each of these limits stops a known way to exhaust an HTTP/2 server. Ordinary clients stay far below them.
const (
	// handshakeTimeout is the time in which a client must send its preface and its settings.
	handshakeTimeout = 2 * time.Minute

	// MaxHeaderBytes limits the headers of a call, as HTTP/2 counts them after decompression. A call with more is
	// refused. If the frames of the headers have twice this size, the connection ends, because a client could send
	// CONTINUATION frames forever. No budget counts unfinished headers, so they must be as cheap as a connection.
	MaxHeaderBytes = 64 << 10
	// HeaderTimeout is the time in which a client must complete headers that take several frames.
	HeaderTimeout = time.Minute

	// maxControlBytes limits the acknowledgements, resets and refusals that wait to be written. A client can cause these without ever
	// reading them. Above the limit, the server stops reading from it.
	maxControlBytes = 64 << 10

	// maxAbandoned limits the handlers that still run after the client has reset their calls. They no longer count as open streams, so a
	// client could start any number of them. Above the limit, the server stops reading from it.
	maxAbandoned = 1000

	// A client may send maxSettings SETTINGS frames in settingsPeriod. Each of them can change the windows of all open streams.
	maxSettings, settingsPeriod = 1000, 10 * time.Second

	// callBytes is the approximate memory of an open call without its headers. Most of it is the stack of a goroutine. It includes
	// smallRequestBytes of the request.
	callBytes, smallRequestBytes = 8 << 10, 2 << 10
	// The calls of a connection may use callShare times the memory that is still free. So a single connection gets at most four fifths,
	// and several share it evenly. Each may use freeCallBytes in any case.
	callShare, freeCallBytes = 4, 1 << 20

	// After the server has looked for calls whose deadline has passed, it waits for expiryPause times the number of open calls on the
	// connection. So with 1000 open calls, a handler may be canceled a millisecond late.
	expiryPause = time.Microsecond

	// A client must send a large message within requestPatience plus the time that it takes at leastRate, in bytes per second. Otherwise,
	// it could keep the reserved memory forever.
	requestPatience, leastRate = 30 * time.Second, 32 << 10
)

var (
	errLargeHeaders = status.Errorf(codes.ResourceExhausted,
		"the metadata of the call is larger than %d bytes", MaxHeaderBytes)
	errStalled = status.Error(codes.Unavailable, "the client took too long to send its large request")
)

// mustPauseLocked reports whether the reader must wait before it reads more from the client.
func (c *conn) mustPauseLocked() bool {
	return len(c.control) > maxControlBytes || c.abandoned > maxAbandoned
}

// admitLocked returns an error if there is no room for a new call.
func (c *conn) admitLocked(k *call) error {
	cfg := &c.server.cfg
	if c.state >= drained || cfg.MaxStreams > 0 && uint32(len(c.calls)) >= cfg.MaxStreams {
		return http2.StreamError{StreamID: k.stream, Code: http2.ErrCodeRefusedStream} // the client may send it again
	}
	return c.checkRoomLocked(k, k.bytes)
}

// checkRoomLocked returns an error unless the calls of the connection may use more memory for k.
func (c *conn) checkRoomLocked(k *call, more int64) error {
	cfg, need := &c.server.cfg, c.callBytes+more
	if need > freeCallBytes && cfg.MaxCallBytes != nil && need/callShare > cfg.MaxCallBytes()-c.server.callBytes.Load() {
		return k.crowded()
	}
	return nil
}

// chargeLocked adds to the memory of open calls. bytes may be negative.
func (c *conn) chargeLocked(bytes int64) {
	c.callBytes += bytes
	c.server.callBytes.Add(bytes)
}

// countSettings counts a SETTINGS frame, and returns an error if there were too many.
func (c *conn) countSettings() error {
	if now := time.Now(); now.Sub(c.settingsSince) > settingsPeriod {
		c.settings, c.settingsSince = 0, now
	}
	if c.settings++; c.settings > maxSettings {
		return violation{http2.ErrCodeEnhanceYourCalm, "too many SETTINGS frames"}
	}
	return nil
}

// MessageBytesFor returns the maximum size of a message, given that of the request in it. As in etcd, a message may be
// 512 KiB larger.
func MessageBytesFor(requestBytes uint) int { return int(requestBytes) + 512<<10 }
