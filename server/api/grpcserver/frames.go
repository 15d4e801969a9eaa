package grpcserver

import (
	"errors"
	"slices"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// violation is an error of the client that ends its connection. The client gets it in a GOAWAY frame.
type violation struct {
	code   http2.ErrCode
	reason string
}

func (v violation) Error() string { return v.code.String() + ": " + v.reason }

var errIdleStream = violation{http2.ErrCodeProtocol, "a frame belongs to a stream that was never opened"}

// readFrames handles the frames of the client until the connection fails, or the client commits a violation.
func (c *conn) readFrames() error {
	frame, err := c.framer.ReadFrame()
	if err != nil {
		return c.explain(err)
	}
	if settings, ok := frame.(*http2.SettingsFrame); !ok || settings.IsAck() {
		return violation{http2.ErrCodeProtocol, "the first frame must have the settings of the client"}
	}
	c.established()
	for {
		err := c.handle(frame)
		if broken, ok := err.(http2.StreamError); ok {
			c.reset(broken.StreamID, broken.Code)
		} else if err != nil {
			return c.explain(err)
		}
		if frame, err = c.framer.ReadFrame(); err != nil {
			return c.explain(err)
		}
	}
}

// explain converts the errors that the framer has found in a frame to violations. An invalid frame always ends the connection, even
// if it belongs to a single stream: it may contain headers, without which later ones cannot be decompressed.
func (c *conn) explain(err error) error {
	var code http2.ConnectionError
	var stream http2.StreamError
	switch {
	case errors.As(err, &stream):
		return violation{stream.Code, "a frame is invalid"}
	case errors.Is(err, http2.ErrFrameTooLarge):
		return violation{http2.ErrCodeFrameSize, "a frame is larger than 16 KiB"}
	case errors.As(err, &code) && c.framer.ErrorDetail() != nil:
		return violation{http2.ErrCode(code), c.framer.ErrorDetail().Error()}
	case errors.As(err, &code):
		return violation{http2.ErrCode(code), "a frame is invalid"}
	}
	return err
}

// established ends the time limit of the handshake.
func (c *conn) established() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.state == open {
		c.deadline.Stop()
		c.watchIdlenessLocked()
	}
}

// handle handles a frame. An http2.StreamError ends only its stream, and any other error ends the connection.
func (c *conn) handle(frame http2.Frame) error {
	if f, ok := frame.(*http2.HeadersFrame); ok {
		return c.onHeaders(f)
	}
	c.mu.Lock()
	defer c.unlockAndFree()
	switch f := frame.(type) {
	case *http2.DataFrame:
		return c.onDataLocked(f)
	case *http2.WindowUpdateFrame:
		return c.onWindowUpdateLocked(f)
	case *http2.RSTStreamFrame:
		k, err := c.callLocked(f.StreamID)
		if k != nil {
			k.abortLocked()
		}
		return err
	case *http2.PingFrame:
		return c.onPingLocked(f)
	case *http2.SettingsFrame:
		return c.onSettingsLocked(f)
	case *http2.PriorityFrame:
		if f.StreamDep == f.StreamID {
			return violation{http2.ErrCodeProtocol, "a stream depends on itself"}
		}
	case *http2.PushPromiseFrame:
		return violation{http2.ErrCodeProtocol, "only servers may send PUSH_PROMISE"}
	}
	return nil // all streams have the same priority; a client that sends GOAWAY closes the connection itself
}

// callLocked returns the call of a stream, or nil if the stream is closed.
func (c *conn) callLocked(stream uint32) (*call, error) {
	if stream > c.lastStream || stream%2 == 0 {
		return nil, errIdleStream
	}
	return c.calls[stream], nil
}

// onHeaders starts a call, or refuses it.
func (c *conn) onHeaders(f *http2.HeadersFrame) error {
	stream, isLast, selfish := f.StreamID, f.StreamEnded(), f.Priority.StreamDep == f.StreamID
	// Even the headers of a refused call must be decoded, because they change the table for compression.
	if err := c.readHeaders(f); err != nil {
		return err
	}
	if stream <= c.lastStream || stream%2 == 0 { // only the reader changes lastStream
		return c.onTrailers(stream, isLast)
	}
	k, err := c.newCall(stream, isLast)
	if selfish {
		err = http2.StreamError{StreamID: stream, Code: http2.ErrCodeProtocol}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastStream = stream
	if err == nil {
		err = c.admitLocked(k)
	}
	if err == nil {
		k.openLocked(isLast)
		c.starting = append(c.starting, k)
		return nil
	}
	if _, broken := err.(http2.StreamError); broken {
		return err
	}
	c.refuseLocked(stream, isLast, err)
	return nil
}

// readHeaders reads the headers that begin with the frame first. It closes the connection if they take too long.
func (c *conn) readHeaders(first *http2.HeadersFrame) error {
	if !first.HeadersEnded() {
		defer time.AfterFunc(HeaderTimeout, c.close).Stop()
	}
	return c.headers.read(c.framer, first)
}

// onTrailers handles headers that do not open a stream. gRPC clients send none, but HTTP/2 allows them at the end of a request.
func (c *conn) onTrailers(stream uint32, isLast bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch k := c.calls[stream]; {
	case k == nil && (stream%2 == 0 || slices.ContainsFunc(c.headers.fields, hpack.HeaderField.IsPseudo)):
		return violation{http2.ErrCodeProtocol, "a new stream must have an odd number that is higher than those before"}
	case k == nil && isLast:
		return nil // the trailers were on their way when the server reset the stream (RFC 9113, section 5.1)
	case k == nil, !isLast && !k.in.ended:
		return http2.StreamError{StreamID: stream, Code: http2.ErrCodeProtocol}
	default:
		return k.receiveLocked(nil, 0, true)
	}
}

func (c *conn) onDataLocked(f *http2.DataFrame) error {
	k, err := c.callLocked(f.StreamID)
	if err != nil {
		return err
	}
	c.requests.Count(c, int(f.Length), 0)
	if c.unrenewed += int(f.Length); c.unrenewed >= connWindow/4 {
		c.permitLocked(0, c.unrenewed)
		c.unrenewed = 0
	}
	if k == nil {
		return nil // the frame was on its way when the stream ended; a second reset would make some proxies discard the response
	}
	if err := k.receiveLocked(f.Data(), int(f.Length), f.StreamEnded()); err != nil {
		return err
	}
	k.chargeInputLocked()
	if !k.closed && k.in.window < 0 && f.Length > 0 {
		return k.limitEarlyLocked()
	}
	return nil
}

func (c *conn) onWindowUpdateLocked(f *http2.WindowUpdateFrame) error {
	if f.StreamID == 0 {
		if c.window += int64(f.Increment); c.window > maxWindow {
			return violation{http2.ErrCodeFlowControl, "the window of the connection is too large"}
		}
		if f.Increment >= hugeIncrement {
			c.wide.always = true
			c.widenLocked()
		}
		return nil
	}
	k, err := c.callLocked(f.StreamID)
	if k != nil && !k.growWindowLocked(int64(f.Increment)) {
		return http2.StreamError{StreamID: f.StreamID, Code: http2.ErrCodeFlowControl}
	}
	return err
}

func (c *conn) onSettingsLocked(f *http2.SettingsFrame) error {
	if f.IsAck() {
		return nil
	}
	if err := c.countSettings(); err != nil {
		return err
	}
	window := c.streamWindow
	err := f.ForeachSetting(func(s http2.Setting) error {
		switch s.ID {
		case http2.SettingInitialWindowSize:
			window = int64(s.Val)
		case http2.SettingHeaderTableSize:
			c.encoder.SetMaxDynamicTableSizeLimit(s.Val)
			c.indexed = c.indexed[:0]
		}
		return s.Valid()
	})
	if err != nil {
		return err
	}
	if growth := window - c.streamWindow; growth != 0 {
		c.streamWindow = window
		for _, k := range c.calls {
			if !k.growWindowLocked(growth) {
				return violation{http2.ErrCodeFlowControl, "the window of a stream is too large"}
			}
		}
	}
	c.sendControlLocked(http2.FrameSettings, http2.FlagSettingsAck, 0, nil)
	return nil
}

// reset ends a stream because of an error of the client.
func (c *conn) reset(stream uint32, code http2.ErrCode) {
	c.mu.Lock()
	defer c.unlockAndFree()
	c.resetLocked(stream, code)
}

// resetLocked aborts the call of a stream, if there is one, and queues the reset for the client.
func (c *conn) resetLocked(stream uint32, code http2.ErrCode) {
	if k := c.calls[stream]; k != nil {
		k.abortLocked()
	}
	c.control = appendReset(c.control, stream, code)
}
