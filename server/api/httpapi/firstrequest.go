package httpapi

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/upkeep-kv/upkeep/server/api/grpcserver"
)

const (
	// idleTimeout is the time after which an HTTP/2 connection without a request counts as gRPC. gRPC clients connect before their first
	// call, and all others only when they have a request.
	idleTimeout = 5 * time.Second
	// maxPrologueBytes is the maximum number of bytes that are read and buffered to determine the protocol. It includes the headers of the
	// first request.
	maxPrologueBytes = 64 << 10
	// maxTableBytes is the default size of the table for header compression in HTTP/2.
	maxTableBytes = 4096
)

// firstRequest reads an HTTP/2 connection up to the headers of its first request, and reports whether this is a gRPC call. gRPC clients
// send no request before they have received the server's settings, so firstRequest sends empty ones. The server that accepts the connection
// later sends its own. The returned connection starts with all bytes that were read.
func firstRequest(conn net.Conn, begin []byte) (begun net.Conn, isGRPC bool, err error) {
	if err := conn.SetDeadline(time.Now().Add(idleTimeout)); err != nil {
		return nil, false, err
	}
	read := bytes.NewBuffer(begin)
	isGRPC, err = readRequest(conn, read)
	if err == nil {
		err = conn.SetDeadline(time.Time{})
	}
	return newSettledConn(&begunConn{Conn: conn, begin: read.Bytes()}), isGRPC, err
}

// readRequest reads a connection up to the headers of its first request, and reports whether the connection is for gRPC. It appends all
// bytes that it reads to the buffer begin. For invalid HTTP/2, it returns false, so that the HTTP server responds with an error.
func readRequest(conn net.Conn, begin *bytes.Buffer) (isGRPC bool, err error) {
	from := io.TeeReader(io.LimitReader(conn, maxPrologueBytes), begin)
	rest := make([]byte, len(http2.ClientPreface)-begin.Len())
	if _, err := io.ReadFull(from, rest); err != nil {
		return undecided(err)
	}
	if begin.String() != http2.ClientPreface {
		return false, nil
	}
	framer := http2.NewFramer(conn, from)
	framer.ReadMetaHeaders = hpack.NewDecoder(maxTableBytes, nil)
	framer.MaxHeaderListSize = maxPrologueBytes
	if err := framer.WriteSettings(); err != nil {
		return false, err
	}
	for {
		frame, err := framer.ReadFrame()
		if err != nil {
			return undecided(err)
		}
		switch frame := frame.(type) {
		case *http2.MetaHeadersFrame:
			return grpcserver.IsGRPCContent(contentType(frame)), nil
		case *http2.PingFrame:
			// Only gRPC clients open a connection before they have a request, and send pings to keep it open.
			return true, nil
		}
	}
}

// undecided decides whether a connection without a first request is for gRPC. The decision depends on the error that ended reading.
func undecided(err error) (isGRPC bool, fatal error) {
	var protocol http2.ConnectionError
	var stream http2.StreamError
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return true, nil
	case errors.As(err, &protocol), errors.As(err, &stream), errors.Is(err, http2.ErrFrameTooLarge), err == io.ErrUnexpectedEOF:
		return false, nil
	}
	return false, err
}

func contentType(head *http2.MetaHeadersFrame) string {
	for _, field := range head.RegularFields() {
		if field.Name == "content-type" {
			return field.Value
		}
	}
	return ""
}

// settledConn is an HTTP/2 connection on which firstRequest has sent settings. It removes the client's acknowledgement of these settings
// from the stream. Otherwise, the server that accepts the connection would take it for an acknowledgement of its own settings.
type settledConn struct {
	*begunConn
	frames     *bufio.Reader
	pass       int  // number of bytes until the next frame, to be returned unchanged
	ackRemoved bool // whether the acknowledgement was removed; all later bytes are returned unchanged
}

const frameHeaderBytes = 9

func newSettledConn(c *begunConn) *settledConn {
	return &settledConn{begunConn: c, frames: bufio.NewReader(c), pass: len(http2.ClientPreface)}
}

func (c *settledConn) Read(p []byte) (int, error) {
	switch {
	case len(p) == 0:
		return 0, nil
	case c.ackRemoved && c.frames.Buffered() > 0:
		return c.frames.Read(p)
	case c.ackRemoved:
		return c.begunConn.Read(p)
	}
	for c.pass == 0 {
		head, err := c.frames.Peek(frameHeaderBytes)
		if err != nil {
			return 0, err
		}
		frame := http2.FrameHeader{
			Length: uint32(head[0])<<16 | uint32(head[1])<<8 | uint32(head[2]),
			Type:   http2.FrameType(head[3]), Flags: http2.Flags(head[4]),
		}
		if frame.Type != http2.FrameSettings || !frame.Flags.Has(http2.FlagSettingsAck) || frame.Length > 0 {
			c.pass = frameHeaderBytes + int(frame.Length)
			continue
		}
		if _, err := c.frames.Discard(frameHeaderBytes); err != nil {
			return 0, err
		}
		c.ackRemoved = true
		return c.Read(p)
	}
	n, err := c.frames.Read(p[:min(len(p), c.pass)])
	c.pass -= n
	return n, err
}
