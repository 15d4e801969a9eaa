package grpcconn

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"

	"golang.org/x/net/http2"
)

// largeBytes is the size from which a request has to reserve memory. A client may send less than that without permission,
// because the initial window of a stream has this size (RFC 9113, section 6.9.2).
const largeBytes = 64 << 10

// updateBytes is the size of a WINDOW_UPDATE frame.
const updateBytes = headerBytes + 4

// Requests manages the memory for the large requests of all connections.
type Requests interface {
	// Reserve blocks until there is memory for a request, or ctx is done. client identifies the connection. release returns the memory.
	Reserve(ctx context.Context, client any, bytes int64) (release func(), err error)
}

// incoming tracks the large requests of a connection. A stream has at most one at a time.
type incoming struct {
	conn     *conn
	requests Requests

	// received is the position in the client's frames. Only the goroutine that reads uses it.
	received frames
	// onReceived contains the method noteReceived, so that the method value is not created again for each read. Only the goroutine
	// that reads from the connection calls it.
	onReceived func(header []byte)
	// begun contains the streams whose request began in the current read, but did not end in it. Only the goroutine that reads uses it.
	begun []uint32

	mu sync.Mutex // locked after conn.mu
	// streams contains the open streams whose request did not arrive in a single read. The value is nil until the stream needs permission
	// for a large request.
	streams map[uint32]*largeRequest
}

// largeRequest is a request that waits for memory or has reserved it.
type largeRequest struct {
	cancel  context.CancelFunc
	release func() // nil while the request waits
}

func newIncoming(c *conn, requests Requests) *incoming {
	in := &incoming{conn: c, requests: requests, streams: make(map[uint32]*largeRequest)}
	in.onReceived = in.noteReceived
	in.received.left = len(http2.ClientPreface) // the first frame comes after it
	return in
}

// holdWindowUpdates returns b without the WINDOW_UPDATE frames that allow the client to send a large request. Each of these frames is
// sent later, when there is memory for its request. at is the index of the first frame in b. It is not always 0, because gRPC may split
// its writes anywhere.
func (in *incoming) holdWindowUpdates(b []byte, at int) []byte {
	for at+updateBytes <= len(b) {
		header, next := b[at:at+headerBytes], at+headerBytes+payloadBytes(b[at:])
		size := binary.BigEndian.Uint32(b[at+headerBytes:])
		if http2.FrameType(header[3]) != http2.FrameWindowUpdate || streamOf(header) == 0 || size < largeBytes {
			at = next
			continue
		}
		if !in.reserveAndPermit(streamOf(header), append([]byte(nil), b[at:next]...), int64(size)) {
			at = next
			continue
		}
		b = append(append(make([]byte, 0, len(b)), b[:at]...), b[next:]...)
	}
	return b
}

// reserveAndPermit reserves memory for the large request of a stream, in the background. When it has the memory, it sends the WINDOW_UPDATE
// frame for which the client waits. If the stream has already ended, it reserves nothing and returns false: gRPC may send the frame even
// after the client has canceled the call, but then no later frame would release the memory.
func (in *incoming) reserveAndPermit(stream uint32, update []byte, size int64) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	before, open := in.streams[stream]
	if !open || in.conn.lifetime.Err() != nil {
		return false
	}
	before.end() // a stream may have sent a large request before; release its memory
	ctx, cancel := context.WithCancel(in.conn.lifetime)
	r := &largeRequest{cancel: cancel}
	in.streams[stream] = r
	go func() {
		release, err := in.requests.Reserve(ctx, in.conn, size)
		if err != nil {
			return // the stream or the connection was closed
		}
		in.mu.Lock()
		ended := in.streams[stream] != r
		r.release = release
		in.mu.Unlock()
		if ended {
			release()
			return
		}
		in.conn.permit(update)
	}()
	return true
}

// end releases the memory of the request, if there is one.
func (r *largeRequest) end() {
	if r == nil {
		return
	}
	r.cancel()
	if r.release != nil {
		r.release()
	}
}

// end removes a stream, and releases the memory of its request.
func (in *incoming) end(stream uint32) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.streams[stream].end()
	delete(in.streams, stream)
}

// close releases the memory of all requests. The lifetime of the connection must have ended.
func (in *incoming) close() {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, r := range in.streams {
		r.end()
	}
	clear(in.streams)
}

// noteSent is called with the header of each frame that the server sends. If the frame ends the stream, by END_STREAM or by
// a reset, noteSent releases the memory of the request.
func (in *incoming) noteSent(header []byte) {
	ends := http2.FrameType(header[3]) == http2.FrameHeaders && http2.Flags(header[4]).Has(http2.FlagHeadersEndStream)
	if ends || http2.FrameType(header[3]) == http2.FrameRSTStream {
		in.end(streamOf(header))
	}
}

// read follows the frames that the client sends. It must be called before gRPC gets the data, so that a stream is registered before gRPC
// permits the client to send the rest of its request. Most requests arrive in a single read, and cost no lock.
func (in *incoming) read(b []byte) {
	in.received.add(b, in.onReceived)
	if len(in.begun) == 0 {
		return
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, stream := range in.begun {
		if _, registered := in.streams[stream]; !registered {
			in.streams[stream] = nil
		}
	}
	in.begun = in.begun[:0]
}

// noteReceived is called with the header of each frame that the client sends. If the client resets the stream, noteReceived
// releases the memory of the request. END_STREAM from the client does not end the stream, because the client still waits for
// the response.
func (in *incoming) noteReceived(header []byte) {
	stream, isLast := streamOf(header), http2.Flags(header[4]).Has(http2.FlagDataEndStream)
	switch http2.FrameType(header[3]) {
	case http2.FrameHeaders:
		if !isLast { // the flag has the same value in both types of frames
			in.begun = append(in.begun, stream)
		}
	case http2.FrameData:
		if isLast {
			in.complete(stream)
		}
	case http2.FrameRSTStream:
		in.complete(stream)
		in.end(stream)
	}
}

// complete removes a stream from the list begun.
func (in *incoming) complete(stream uint32) {
	if at := slices.Index(in.begun, stream); at >= 0 {
		in.begun = slices.Delete(in.begun, at, at+1)
	}
}

func streamOf(header []byte) uint32 { return binary.BigEndian.Uint32(header[5:]) & (1<<31 - 1) }

// permit writes a WINDOW_UPDATE frame, after the current frame if one is partly written.
func (c *conn) permit(update []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.permits = append(c.permits, update...)
	_ = c.writePermitsLocked() // the next Write also returns the error
}

func (c *conn) writePermitsLocked() error {
	if len(c.permits) == 0 || !c.frames.between() {
		return nil
	}
	_, err := c.Conn.Write(c.permits)
	c.permits = nil
	return err
}
