package grpcserver

import (
	"encoding/binary"

	"golang.org/x/net/http2"
)

// A client that waits for permission in the middle of a request can hang behind HAProxy, which handles the frames of each connection
// strictly in order. The permission is queued after a large response. This response waits for a WINDOW_UPDATE frame of the client, which
// is queued after the rest of the request.
//
// So a connection with large requests or responses gets wide windows while memory is plentiful: its streams start with room for a whole
// message. Other connections do not, because a stream of small messages would only build up a long queue. The server still gives the same
// permissions as with narrow windows. The bytes that arrive before their permission are called early:
//
//	the window that the client sees = incoming.window + wideness, as long as the windows are wide
//	the early bytes of a call       = -incoming.window, if that is positive
//
// A wide window costs nothing until calls wait for memory. Their early bytes then add up. The limit for all connections together is
// 1/earlyShare of the memory for calls:
//
//	below a quarter of the limit   a connection gets wide windows with its next large message, unless requests wait for memory
//	above half of the limit        a connection that sends early bytes gets narrow windows
//	above the limit                a call that sends early bytes is refused
//
// Once HAProxy hangs, it notices neither a refusal nor the end of the connection. So its windows are always wide, and only refusals limit
// its early bytes. The server recognizes it by the largest possible window for the connection: such a client can only slow the server down
// by not reading.
//
// Even so, HAProxy 2.6 sometimes closes its connection with INTERNAL_ERROR at the end of a large response.
const (
	earlyShare = 4
	// minEarlyLimit is the lowest limit with which the windows become wide. One connection cannot exceed it.
	minEarlyLimit = 2 * noticeBytes
	// noticeBytes is the most that a client can send before it notices that the windows have become narrow.
	noticeBytes = connWindow + frameBytes
	// hugeIncrement raises the first window of a connection to the largest one.
	hugeIncrement = maxWindow - firstWindow
	// maxWideness limits the extra window of a stream.
	maxWideness = 16 << 20
)

// wideWindows is the state of the wide windows of a connection.
type wideWindows struct {
	active bool // whether the last SETTINGS frame has made the windows wide
	always bool // whether the client could hang with narrow windows
	early  int  // the early bytes of all open streams
	most   int  // the limit for early while the windows are narrow
}

// wideness returns the extra window of a stream.
func (s *Server) wideness() int { return min(s.cfg.MaxMessageBytes, maxWideness) }

// earlyLimit returns the limit for the early bytes of all connections.
func (s *Server) earlyLimit() int64 { return s.cfg.MaxCallBytes() / earlyShare }

// widenLocked makes the windows wide, if memory is plentiful or the client needs them.
func (c *conn) widenLocked() {
	s := c.server
	if c.wide.active || s.cfg.MaxCallBytes == nil || c.requests == nil {
		return
	}
	if limit := s.earlyLimit(); c.wide.always || limit >= minEarlyLimit && s.early.Load() < limit/4 && !c.requests.IsShort() {
		c.wide.active = true
		c.announceWindowLocked(firstWindow + s.wideness())
	}
}

// announceWindowLocked sets the window with which streams start. The client also adds the difference to the windows of its open streams.
func (c *conn) announceWindowLocked(bytes int) {
	setting := binary.BigEndian.AppendUint16(nil, uint16(http2.SettingInitialWindowSize))
	c.sendControlLocked(http2.FrameSettings, 0, 0, binary.BigEndian.AppendUint32(setting, uint32(bytes)))
}

// earlyBytes returns the number of early bytes of a call with the given window.
func earlyBytes(window int) int { return max(-window, 0) }

// maySendLocked reports whether the client may send a frame with the given length.
func (k *call) maySendLocked(length int) bool {
	w, window := &k.conn.wide, k.in.window
	more := earlyBytes(window-length) - earlyBytes(window)
	return more == 0 || length <= window+k.conn.server.wideness() && (w.active || w.early+more <= w.most)
}

// setWindowLocked changes the number of bytes that the client may send.
func (k *call) setWindowLocked(window int) {
	if more := earlyBytes(window) - earlyBytes(k.in.window); more != 0 {
		k.conn.wide.early += more
		k.conn.server.early.Add(int64(more))
	}
	k.in.window = window
}

// limitEarlyLocked is called when the call has received early bytes. If there are too many, it makes the windows narrow, or ends the call.
func (k *call) limitEarlyLocked() error {
	c, w := k.conn, &k.conn.wide
	early, limit := c.server.early.Load(), c.server.earlyLimit()
	if w.active && !w.always && early > limit/2 {
		w.active, w.most = false, w.early+noticeBytes
		c.announceWindowLocked(firstWindow)
	}
	switch {
	case early > limit && !k.out.headerSent:
		k.abortLocked()
		c.refuseLocked(k.stream, k.in.ended, k.crowded())
	case early > 2*limit: // clients would not open a refused stream again, but they do so on a new connection
		return violation{http2.ErrCodeEnhanceYourCalm, "there is no memory for the messages of a stream"}
	}
	return nil
}
