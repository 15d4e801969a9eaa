package grpcserver

import (
	"encoding/binary"

	"golang.org/x/net/http2"
)

// A client that waits for permission in the middle of a request can hang behind HAProxy, which handles the frames of each connection
// strictly in order. The permission is queued after a large response. This response waits for a WINDOW_UPDATE frame of the client, which
// is queued after the rest of the request.
//
// So a connection that sends large requests gets wide windows while memory is plentiful: its streams start with room for a whole message.
// The server still gives the same permissions as without them. The bytes that arrive before their permission are called early:
//
//	the window that the client sees = incoming.window + wideness, as long as the windows are wide
//	the early bytes of a call       = -incoming.window, if that is positive
//
// If calls wait for memory, their early bytes add up. The server then makes the windows narrow again.
const (
	// narrowBytes is the number of early bytes on a connection at which its windows become narrow.
	narrowBytes = connWindow / 2
	// maxEarlyBytes limits the early bytes on a connection. When the windows become narrow, the client can send at most the window of the
	// connection before it notices this.
	maxEarlyBytes = narrowBytes + frameBytes + connWindow
	// The early bytes of all connections may take 1/earlyShare of the memory for calls. This limits the number of connections with wide windows.
	earlyShare = 4
	// maxWideness limits the extra window of a stream.
	maxWideness = 16 << 20
)

// wideWindows is the state of the wide windows of a connection.
type wideWindows struct {
	wideness int  // the extra window of a stream; 0 until the connection counts in Server.wideConns, which it then does until it ends
	active   bool // whether the last SETTINGS frame has made the windows wide
	early    int  // the early bytes of all open streams
}

// widenLocked makes the windows wide, if there is enough memory.
func (c *conn) widenLocked() {
	s, w := c.server, &c.wide
	if w.active || w.early > 0 || s.cfg.MaxCallBytes == nil || c.state >= lingering || c.requests.IsShort() {
		return
	}
	if w.wideness == 0 {
		if s.wideConns.Add(1) > s.cfg.MaxCallBytes()/earlyShare/maxEarlyBytes {
			s.wideConns.Add(-1)
			return
		}
		w.wideness = min(s.cfg.MaxMessageBytes, maxWideness)
	}
	w.active = true
	c.announceWindowLocked(firstWindow + w.wideness)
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
	return length <= window+w.wideness && w.early+earlyBytes(window-length)-earlyBytes(window) <= maxEarlyBytes
}

// setWindowLocked changes the number of bytes that the client may send. It makes the windows narrow if there are too many early bytes.
func (k *call) setWindowLocked(window int) {
	c := k.conn
	c.wide.early += earlyBytes(window) - earlyBytes(k.in.window)
	k.in.window = window
	if c.wide.active && c.wide.early > narrowBytes {
		c.wide.active = false
		c.announceWindowLocked(firstWindow)
	}
}
