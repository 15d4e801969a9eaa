package grpcserver

import (
	"bytes"
	"encoding/binary"
	"io"
	"math"
	"slices"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"
)

// prefixBytes is the size of the prefix of each message. It has these fields, with their sizes in bytes:
//
//	compressed 1 | length 4 | message: length
const prefixBytes = 5

// spareWindow is the number of bytes that a client may send beyond the end of a message. HTTP/2 needs no window for the empty frame that
// ends a stream, but curl and HAProxy do not send it without one.
const spareWindow = 1

// incoming contains the bytes that the client has sent for a call, until the handler takes them.
//
// Invariant: len(data) + window is at most firstWindow + spareWindow, unless the handler has reserved memory for the first message in data.
type incoming struct {
	data    []byte
	window  int   // bytes that the client may still send; negative if some have arrived early (wide.go)
	ended   bool  // whether the client has ended its side of the stream
	charged int64 // the part of call.bytes that is for data
	arrived signal
	release func()        // returns the memory that is reserved for the last message; may be nil
	large   *LargeRequest // not nil while a large message waits for memory or arrives

	// The codec gets each message in these fields, which saves two allocations. Only RecvMsg uses them, without the lock.
	message  mem.SliceBuffer
	messages [1]mem.Buffer
}

// receiveLocked adds the data of a frame. length includes the padding of the frame.
func (k *call) receiveLocked(data []byte, length int, isLast bool) error {
	in := &k.in
	switch {
	case in.ended:
		return http2.StreamError{StreamID: k.stream, Code: http2.ErrCodeStreamClosed}
	case !k.maySendLocked(length):
		return http2.StreamError{StreamID: k.stream, Code: http2.ErrCodeFlowControl}
	}
	in.data, in.ended = append(in.data, data...), isLast
	k.setWindowLocked(in.window - length)
	if len(data) > 0 {
		in.large.Heard()
	}
	in.arrived.send()
	return nil
}

// chargeInputLocked counts the received bytes as memory of the call. If there is no room for them, it ends the call.
func (k *call) chargeInputLocked() {
	c, in := k.conn, &k.in
	more := int64(cap(in.data)) - in.charged
	if more <= 0 || cap(in.data) <= smallRequestBytes || in.release != nil {
		return
	}
	// A stream that has responded continues in any case. Clients would not open it again after this error, and its window limits the bytes.
	if err := c.checkRoomLocked(k, more); err != nil && !k.out.headerSent {
		k.abortLocked()
		c.refuseLocked(k.stream, in.ended, err)
		return
	}
	k.chargeLocked(more)
}

// chargeLocked adds to the memory for the received bytes. bytes may be negative.
func (k *call) chargeLocked(bytes int64) {
	k.in.charged += bytes
	k.bytes += bytes
	k.conn.chargeLocked(bytes)
}

// RecvMsg waits for the next message, and decodes it into m. It returns io.EOF after the last message of a client's stream.
func (s serverStream) RecvMsg(m any) error {
	cfg := &s.conn.server.cfg
	if s.method.IsClientStream {
		defer s.releaseMemory() // the stream may last for days
	}
	data, compressed, err := s.next()
	wireBytes := len(data)
	if err == nil && compressed {
		data, err = s.decompress(data)
	}
	if err == io.EOF && !s.method.IsClientStream {
		err = status.Error(codes.Internal, "the call has no request")
	}
	if err != nil {
		return err
	}
	in := &s.in
	in.message, in.messages[0] = data, &in.message
	err = cfg.Codec.Unmarshal(in.messages[:], m)
	in.message = nil
	if err != nil {
		if _, ok := status.FromError(err); ok {
			return err
		}
		// Clients get the same texts as from etcd, which has different ones for unary calls and for streams.
		if s.method.unary != nil {
			return status.Errorf(codes.Internal, "grpc: error unmarshalling request: %v", err)
		}
		return status.Errorf(codes.Internal, "grpc: failed to unmarshal the received message: %v", err)
	}
	if cfg.Stats != nil {
		cfg.Stats.HandleRPC(s.handlerCtx, &stats.InPayload{
			Payload: m, Length: len(data), CompressedLength: wireBytes, WireLength: prefixBytes + wireBytes, RecvTime: time.Now(),
		})
	}
	return nil
}

// next waits for the next message, and returns it without its prefix.
func (k *call) next() (message []byte, compressed bool, err error) {
	c, in := k.conn, &k.in
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := k.awaitLocked(prefixBytes, nil); err != nil {
		return nil, false, err
	}
	compressed = in.data[0] == 1
	size, most := int64(binary.BigEndian.Uint32(in.data[1:])), int64(c.server.cfg.MaxMessageBytes)
	switch {
	case size > most:
		return nil, false, status.Errorf(codes.ResourceExhausted, "grpc: received message larger than max (%d vs. %d)", size, most)
	case in.data[0] > 1 || compressed && k.description.compressor == nil:
		return nil, false, status.Error(codes.Internal, "a message is marked as compressed, but the call names no compression")
	}
	end := prefixBytes + int(size)
	if end > firstWindow || compressed {
		err = k.awaitLargeLocked(end, compressed)
	} else {
		err = k.awaitLocked(end, nil)
	}
	if err != nil {
		return nil, false, err
	}
	message, in.data = in.data[prefixBytes:end:end], in.data[end:]
	if len(in.data) == 0 {
		in.data = nil
	}
	if k.method.IsClientStream {
		message = bytes.Clone(message) // a handler that keeps it must not keep its neighbors, too
		if end > firstWindow {
			in.data = bytes.Clone(in.data) // the beginning of the next message must not keep this one
		}
		if in.data == nil && in.charged > 0 && !k.returned {
			k.chargeLocked(-in.charged)
		}
	}
	return message, compressed, nil
}

// awaitLocked waits until n bytes have arrived, and permits the client to send them. It returns io.EOF if the client has ended the stream
// between two messages. timeout may be nil.
func (k *call) awaitLocked(n int, timeout <-chan time.Time) error {
	in := &k.in
	for {
		if err := k.ctx.Err(); err != nil {
			return asStatus(err)
		}
		// A WINDOW_UPDATE frame is only worth sending if the client needs it, or has used a quarter of its window.
		permitted := len(in.data) + in.window
		if more := max(n+spareWindow, firstWindow) - permitted; permitted < n+spareWindow || more >= firstWindow/4 {
			k.setWindowLocked(in.window + more)
			if !in.ended {
				k.conn.permitLocked(k.stream, more)
			}
		}
		switch {
		case len(in.data) >= n:
			return nil
		case in.ended && len(in.data) == 0:
			return io.EOF
		case in.ended:
			return status.Error(codes.Internal, "the client has ended the call in the middle of a message")
		}
		if err := k.waitLocked(&in.arrived, timeout); err != nil {
			return err
		}
	}
}

// awaitLargeLocked is like awaitLocked, but first reserves memory for the message. The memory stays reserved until the handler returns,
// or on a client's stream until the message is decoded. The size of a compressed message is unknown, so the largest one is assumed.
func (k *call) awaitLargeLocked(n int, compressed bool) error {
	c, in := k.conn, &k.in
	patience := time.NewTimer(math.MaxInt64)
	defer patience.Stop()
	if c.requests != nil {
		need := int64(n)
		if compressed {
			need += int64(c.server.cfg.MaxMessageBytes)
		}
		defer func() {
			in.large.End()
			in.large = nil
		}()
		if err := k.reserveLocked(need, len(in.data) >= n, func() { patience.Reset(0) }); err != nil {
			return asStatus(err)
		}
		if n > firstWindow {
			c.widenLocked()
		}
	}
	in.data = slices.Grow(in.data, max(n+spareWindow-len(in.data), 0))
	patience.Reset(requestPatience + time.Duration(n/leastRate)*time.Second)
	return k.awaitLocked(n, patience.C)
}

// reserveLocked unlocks the connection until there is memory for a message. stalled is called if the rest of the message does not arrive,
// and others need the memory.
func (k *call) reserveLocked(bytes int64, arrived bool, stalled func()) (err error) {
	c := k.conn
	if !arrived {
		k.in.large = c.requests.Begin(&k.ctx, c, stalled)
	}
	large := k.in.large
	var release func()
	c.mu.Unlock()
	if arrived {
		release, err = c.requests.Reserve(&k.ctx, c, bytes)
	} else {
		release, err = large.Reserve(bytes)
	}
	c.mu.Lock()
	k.in.release = release
	return err
}

func (k *call) decompress(message []byte) ([]byte, error) {
	most := k.conn.server.cfg.MaxMessageBytes
	from, err := k.description.compressor.Decompress(bytes.NewReader(message))
	if err == nil {
		message, err = io.ReadAll(io.LimitReader(from, int64(most)+1))
	}
	switch {
	case err != nil:
		return nil, status.Errorf(codes.Internal, "cannot decompress the request: %v", err)
	case len(message) > most:
		return nil, status.Errorf(codes.ResourceExhausted, "grpc: received message after decompression larger than max %d", most)
	case len(message) <= firstWindow:
		k.releaseMemory()
	}
	return message, nil
}

// releaseMemory returns the memory that is reserved for the last message, if any.
func (k *call) releaseMemory() {
	k.conn.mu.Lock()
	release := k.in.takeReleaseLocked()
	k.conn.mu.Unlock()
	release()
}

// takeReleaseLocked returns a function that releases the reserved memory, if any. It must be called after the connection is unlocked.
func (in *incoming) takeReleaseLocked() func() {
	release := in.release
	if release == nil {
		return func() {}
	}
	in.release = nil
	return release
}
