package grpcserver

import (
	"context"
	"encoding/binary"
	"math"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"
)

// SendMsg blocks while a call has queueBytes of unsent data, or queueBuffers buffers. The second limit is for small messages, whose
// buffers take several times as much memory as their data.
const queueBytes, queueBuffers = 64 << 10, 512

// outgoing contains the response of a call, until it is written.
type outgoing struct {
	// queue contains the messages with their prefixes. offset bytes of its first buffer are already written, and bytes are left in all.
	queue         mem.BufferSlice
	firstQueue    [4]mem.Buffer // the first array of queue, which is enough for most responses
	firstPrefix   prefix        // of a message that finds the queue empty
	offset, bytes int
	window        int64  // bytes that the client permits; negative if its settings have reduced the window
	shrunk        signal // the queue has become shorter

	header, trailer metadata.MD
	// headerDue means that the headers are complete, and headerSent that they have been encoded.
	headerDue, headerSent bool
	err                   error       // the status of the call, after the handler has returned
	expiry                *time.Timer // ends the call at its deadline, if the response has to wait for the client; may be nil

	line           *line // conn.ready or conn.starved; nil if the call is in neither
	previous, next *call // the neighbors in the line
}

// prefix is a buffer with the prefix of a message.
type prefix struct {
	mem.SliceBuffer
	bytes  [prefixBytes]byte
	pooled bool
}

// prefixes contains the prefixes for messages that wait after others. A watch stream needs one for nearly every event.
var prefixes = sync.Pool{New: func() any { return &prefix{pooled: true} }}

func (p *prefix) Free() {
	if p.pooled {
		prefixes.Put(p)
	}
}

// nextPrefix returns the prefix for a new message.
func (out *outgoing) nextPrefix(size int, compressed bool) *prefix {
	p := &out.firstPrefix
	if len(out.queue) > 0 {
		p = prefixes.Get().(*prefix)
	}
	if p.SliceBuffer == nil { // set only once, because the writer reads it without the lock when it frees the buffer
		p.SliceBuffer = p.bytes[:]
	}
	if p.bytes[0] = 0; compressed {
		p.bytes[0] = 1
	}
	binary.BigEndian.PutUint32(p.bytes[1:], uint32(size))
	return p
}

// SendMsg queues a message. It blocks while the client is far behind.
func (s serverStream) SendMsg(m any) error { return s.send(s.handlerCtx, m) }

// send queues a message. The response to a unary call is written together with its status, after the handler has returned.
func (k *call) send(ctx context.Context, m any) error {
	cfg := &k.conn.server.cfg
	message, err := cfg.Codec.Marshal(m)
	if err != nil {
		return status.Errorf(codes.Internal, "cannot encode the response: %v", err)
	}
	size, compressed := message.Len(), false
	if k.description.compressor != nil {
		message, compressed = k.compress(ctx, message)
	}
	wireBytes := message.Len()
	if int64(wireBytes) > math.MaxInt32 {
		err = status.Errorf(codes.ResourceExhausted, "grpc: trying to send message larger than max (%d vs. %d)", wireBytes, math.MaxInt32)
	} else {
		err = k.enqueue(message, wireBytes, compressed)
	}
	if err != nil {
		message.Free()
		return err
	}
	if cfg.Stats != nil {
		cfg.Stats.HandleRPC(ctx, &stats.OutPayload{
			Payload: m, Length: size, CompressedLength: wireBytes, WireLength: prefixBytes + wireBytes, SentTime: time.Now(),
		})
	}
	return nil
}

// enqueue adds a message to the queue, when there is room for it.
func (k *call) enqueue(message mem.BufferSlice, size int, compressed bool) error {
	k.conn.mu.Lock()
	defer k.conn.mu.Unlock()
	out := &k.out
	if err := k.awaitRoomLocked(); err != nil {
		return err
	}
	if size > firstWindow/2 {
		k.conn.widenLocked()
	}
	prefix := out.nextPrefix(size, compressed)
	out.queue = append(append(out.queue, prefix), message...)
	if cap(out.queue) > len(out.firstQueue) {
		clear(out.firstQueue[:]) // the queue has moved, and its first array must not keep the buffers
	}
	out.bytes += prefixBytes + size
	out.headerDue = true
	k.joinLineLocked()
	if k.method.unary == nil {
		k.conn.flushLocked()
	}
	return nil
}

// awaitRoomLocked waits until the queue may grow.
func (k *call) awaitRoomLocked() error {
	for out := &k.out; out.bytes >= queueBytes || len(out.queue) >= queueBuffers; {
		if err := k.waitLocked(&out.shrunk, nil); err != nil {
			return err
		}
	}
	if err := k.ctx.Err(); err != nil { // always the case if the stream is closed, or the handler has returned
		return asStatus(err)
	}
	return nil
}

// growWindowLocked changes the number of bytes that the client permits. It returns false if the window has become too large.
func (k *call) growWindowLocked(bytes int64) bool {
	k.out.window += bytes
	k.joinLineLocked()
	return k.out.window <= maxWindow
}

// SetHeader adds metadata to the headers of the response.
func (k *call) SetHeader(md metadata.MD) error { return k.addHeader(md, false) }

// SendHeader adds metadata to the headers of the response, and sends them.
func (k *call) SendHeader(md metadata.MD) error { return k.addHeader(md, true) }

func (k *call) addHeader(md metadata.MD, complete bool) error {
	k.conn.mu.Lock()
	defer k.conn.mu.Unlock()
	if k.out.headerDue || k.returned {
		return status.Error(codes.Internal, "the headers of the response have already been sent")
	}
	k.out.header, k.out.headerDue = metadata.Join(k.out.header, md), complete
	k.joinLineLocked()
	k.conn.flushLocked()
	return nil
}

// SetTrailer adds metadata to the status of the call.
func (k *call) SetTrailer(md metadata.MD) {
	k.conn.mu.Lock()
	defer k.conn.mu.Unlock()
	k.out.trailer = metadata.Join(k.out.trailer, md)
}
