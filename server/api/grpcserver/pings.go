package grpcserver

import (
	"time"

	"golang.org/x/net/http2"
)

// A gRPC client in Go measures the bandwidth of its connection, to adapt its windows. When it receives data, it sends a ping, unless the
// last one is still unanswered, and counts the bytes that arrive before the acknowledgement. So a client that receives a small message
// now and then sends a ping for each message, and the acknowledgement costs the server as much as the message:
//
//	server   event ─┐        ┌─ ack    event ─┐        ┌─ ack
//	client          └─ ping ─┘                └─ ping ─┘
//
// Therefore the server delays these acknowledgements. With 1000 watchers, each on its own connection, this halves the processor time of an
// event. It recognizes the pings by their payload. If a later client uses another one, only the optimization is lost.
const (
	// ackDelay is the longest delay of such an acknowledgement.
	ackDelay = 10 * time.Second
	// growBytes is the number of sent bytes after which an acknowledgement is no longer delayed. Without it, the client's window would
	// not grow. It grows when two thirds of it were in flight at once, and the smallest window is 64 KiB.
	growBytes = 32 << 10
)

// gRPC's rules for the pings of clients (gRFC A8).
const (
	// maxEarlyPings is the number of pings that may come too early, since the client last got a response.
	maxEarlyPings = 2
	// idlePingInterval is the minimum time between pings on a connection without calls.
	idlePingInterval = 2 * time.Hour
)

var (
	measuringPing = [8]byte{2, 4, 16, 16, 9, 14, 7, 7}
	drainPing     = [8]byte{'d', 'r', 'a', 'i', 'n'}
	idlePing      = [8]byte{'i', 'd', 'l', 'e'}
)

// pings is the state of the pings on a connection, in both directions.
type pings struct {
	last     time.Time // when the client last sent a ping
	early    int       // pings that came too early
	answered bool      // whether the server has sent a part of a response since the last ping

	held    bool // whether an acknowledgement is being delayed
	sent    int  // bytes sent since the last such acknowledgement
	lateAck *time.Timer

	heard time.Time // when the client last sent anything
	asked time.Time // when the server last sent a ping because the client was idle
	idle  *time.Timer
}

func (p *pings) stop() {
	for _, timer := range [...]*time.Timer{p.lateAck, p.idle} {
		if timer != nil {
			timer.Stop()
		}
	}
}

func (c *conn) onPingLocked(f *http2.PingFrame) error {
	p := &c.pings
	if f.IsAck() {
		if f.Data == drainPing {
			c.acceptNoMoreLocked()
		}
		return nil
	}
	if f.Data == measuringPing && !p.held && p.sent < growBytes && c.state != closed {
		p.held = true
		if p.lateAck == nil {
			p.lateAck = time.AfterFunc(ackDelay, c.ackLate)
		}
		p.lateAck.Reset(ackDelay)
	} else {
		if f.Data == measuringPing {
			p.sent = 0
		}
		c.sendControlLocked(http2.FramePing, http2.FlagPingAck, 0, f.Data[:])
	}

	now, interval := time.Now(), c.server.cfg.MinPingInterval
	if len(c.calls) == 0 {
		interval = idlePingInterval
	}
	if p.answered || c.httpTLS != nil {
		p.early = 0
	} else if !p.last.IsZero() && now.Sub(p.last) < interval {
		p.early++
	}
	p.last, p.answered = now, false
	if p.early > maxEarlyPings {
		return violation{http2.ErrCodeEnhanceYourCalm, "too_many_pings"} // clients look for this text, and then ping less often
	}
	return nil
}

// countSentLocked counts the bytes of a batch. If they end the delay of an acknowledgement, it adds that to the batch.
func (c *conn) countSentLocked(b *batch) {
	p := &c.pings
	p.sent = min(p.sent+len(b.frames), growBytes)
	if p.held && p.sent == growBytes {
		p.held, p.sent = false, 0
		b.frames = appendFrame(b.frames, http2.FramePing, http2.FlagPingAck, 0, measuringPing[:])
	}
}

func (c *conn) ackLate() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := &c.pings; p.held {
		p.held, p.sent = false, 0
		c.sendControlLocked(http2.FramePing, http2.FlagPingAck, 0, measuringPing[:])
	}
}

// watchIdlenessLocked starts the timer that finds clients which have disappeared.
func (c *conn) watchIdlenessLocked() {
	if idleTime := c.server.cfg.IdleTime; idleTime > 0 {
		c.pings.idle = time.AfterFunc(idleTime, func() {
			if !c.checkIdleness() {
				c.close()
			}
		})
	}
}

// checkIdleness sends a ping if the client has been idle for too long. It returns false if the client has not responded to the last one.
func (c *conn) checkIdleness() (alive bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, cfg, now := &c.pings, &c.server.cfg, time.Now()
	if c.state == closed || p.heard.Before(p.asked) {
		return false
	}
	if left := cfg.IdleTime - now.Sub(p.heard); left > 0 {
		p.idle.Reset(left)
		return true
	}
	p.asked = now
	c.sendControlLocked(http2.FramePing, 0, 0, idlePing[:])
	p.idle.Reset(cfg.PingTimeout)
	return true
}
