package grpcserver

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/mem"
)

// A client that compresses its requests gets compressed responses. The size of a message precedes it, so the whole compressed copy must
// exist before its first byte is sent. gRPC marks each message as compressed or not. So if there is no memory or no time for the copy, the
// server sends the original instead.
const (
	// compressorBytes is the approximate memory of a running compressor.
	compressorBytes = 1 << 20
	// pieceBytes is the largest size of a buffer of the copy, and of the part of the original that is compressed in one step.
	pieceBytes = 64 << 10
	// compressPatience limits the time for compressing a message, including the wait for a processor. Meanwhile, the client receives
	// nothing. If this took longer, it would be mistaken for a slow client.
	compressPatience = 2 * time.Second
)

var errNoSpare = errors.New("no memory or no time to compress a message")

// compress returns the compressed message, or the original and false. The result takes over the original, and frees it last: the memory
// that the codec has attached to the original must stay reserved until the client has received the message.
func (k *call) compress(ctx context.Context, message mem.BufferSlice) (result mem.BufferSlice, compressed bool) {
	s, size := k.conn.server, message.Len()
	ctx, cancel := context.WithTimeout(ctx, compressPatience)
	defer cancel()
	if size > pieceBytes {
		select {
		case s.compressing <- struct{}{}:
			defer func() { <-s.compressing }()
		case <-ctx.Done():
			return message, false
		}
	}
	release := s.spare(ctx, compressorBytes)
	if release == nil {
		return message, false
	}
	defer release()
	const framingBytes = 64 // more than a compressor adds to a small message
	out := &pieceWriter{ctx: ctx, server: s, pieceBytes: min(size+framingBytes, pieceBytes)}
	if err := k.compressTo(ctx, out, message); err != nil {
		out.pieces.Free()
		return message, false
	}
	return append(out.pieces, originals{buffers: slices.Clone(message)}), true
}

func (k *call) compressTo(ctx context.Context, out *pieceWriter, message mem.BufferSlice) error {
	to, err := k.description.compressor.Compress(out)
	if err != nil {
		return err
	}
	for _, buffer := range message {
		for part := range slices.Chunk(buffer.ReadOnlyData(), pieceBytes) {
			if _, err := to.Write(part); err != nil || ctx.Err() != nil {
				return errors.Join(errNoSpare, err, to.Close())
			}
		}
	}
	return to.Close()
}

// spare calls Config.Spare, if there is one.
func (s *Server) spare(ctx context.Context, bytes int) (release func()) {
	if s.cfg.Spare == nil {
		return func() {}
	}
	return s.cfg.Spare(ctx, int64(bytes))
}

// pieceWriter collects the output of a compressor in buffers, for each of which it reserves memory.
type pieceWriter struct {
	ctx        context.Context
	server     *Server
	pieceBytes int
	pieces     mem.BufferSlice
	last       *piece
}

func (w *pieceWriter) Write(data []byte) (written int, err error) {
	for written < len(data) {
		if w.last == nil || len(w.last.SliceBuffer) == w.pieceBytes {
			release := w.server.spare(w.ctx, w.pieceBytes)
			if release == nil {
				return written, errNoSpare
			}
			w.last = &piece{make([]byte, 0, w.pieceBytes), release}
			w.pieces = append(w.pieces, w.last)
		}
		n := min(w.pieceBytes-len(w.last.SliceBuffer), len(data)-written)
		w.last.SliceBuffer = append(w.last.SliceBuffer, data[written:written+n]...)
		written += n
	}
	return written, nil
}

// piece is a buffer that releases its memory when it is freed.
type piece struct {
	mem.SliceBuffer
	release func()
}

func (p *piece) Free() { p.release() }

// originals is an empty buffer at the end of a compressed message. It frees the buffers of the original when it is freed.
type originals struct {
	mem.SliceBuffer
	buffers mem.BufferSlice
}

func (o originals) Free() { o.buffers.Free() }
