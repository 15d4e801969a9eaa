package rpc

import (
	"context"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/upkeep-kv/upkeep/proto/buffers"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/budget"
)

// kvsField is the field number of RangeResponse.kvs.
const kvsField protowire.Number = 2

// The pairs of a response are collected in several buffers, called pieces. Each piece is as large as all
// previous ones together, within these limits, so that small responses use little memory.
const firstPieceBytes, largestPieceBytes = 4 << 10, 256 << 10

// encodeRange reads a range and returns the response for the codec. It copies the pairs in the encoding in which the
// database stores them, without decoding them.
func (s *kvService) encodeRange(ctx context.Context, allowed access, r *pb.RangeRequest) (any, error) {
	pairs := pairWriter{pool: s.codec.buffers}
	var resp *pb.RangeResponse
	reserved, err := s.readWithin(ctx, allowed, 1, reading{
		read: func(ctx context.Context, maxBytes int64) (bytes int64, err error) {
			pairs.reset()
			resp, err = s.Reader.EncodedRange(ctx, r, maxBytes, pairs.add)
			return pairs.held, err
		},
		drop: pairs.reset,
	})
	if err != nil {
		pairs.reset()
		return nil, err
	}
	s.header(resp.Header)
	return pairs.message(resp, reserved)
}

// encodedRange is an encoded pb.RangeResponse. Its pairs are copied only once, from the database to the buffers that gRPC sends:
//
//	header | kvs kvs kvs … kvs | … kvs kvs | more, count
//	       └ piece            └ piece
//
// gRPC frees each piece after writing it to the connection. This also releases its reserved memory.
//
// BenchmarkCalls/Range shows the gain over decoding the pairs.
type encodedRange struct {
	buffers mem.BufferSlice
	bytes   int
	pairs   int
	count   int64 // the field of the response
}

// SizeVT returns the size of the encoded message, like the method of generated messages.
func (e *encodedRange) SizeVT() int {
	if e == nil {
		return 0
	}
	return e.bytes
}

// pairWriter collects encoded pairs.
type pairWriter struct {
	pool   *buffers.Pool
	pieces []*[]byte
	pairs  int
	bytes  int   // size of the data in all pieces
	held   int64 // capacity of all pieces
}

// add appends an encoded pair as one element of the field kvs.
func (w *pairWriter) add(pair []byte) {
	var prefix [2 + 10]byte
	w.write(protowire.AppendVarint(protowire.AppendTag(prefix[:0], kvsField, protowire.BytesType), uint64(len(pair))))
	w.write(pair)
	w.pairs++
}

func (w *pairWriter) write(b []byte) {
	w.bytes += len(b)
	for len(b) > 0 {
		if len(w.pieces) == 0 || len(*w.last()) == cap(*w.last()) {
			piece := w.pool.Get(min(max(w.bytes, firstPieceBytes), largestPieceBytes))
			*piece = (*piece)[:0]
			w.pieces = append(w.pieces, piece)
			w.held += int64(cap(*piece))
		}
		piece := w.last()
		n := min(cap(*piece)-len(*piece), len(b))
		*piece = append(*piece, b[:n]...)
		b = b[n:]
	}
}

func (w *pairWriter) last() *[]byte { return w.pieces[len(w.pieces)-1] }

// reset returns all pieces to the pool.
func (w *pairWriter) reset() {
	for _, piece := range w.pieces {
		w.pool.Put(piece)
	}
	*w = pairWriter{pool: w.pool}
}

// message returns the response with the collected pairs. If memory is reserved for them, it is released as the response
// is sent.
func (w *pairWriter) message(resp *pb.RangeResponse, reserved *budget.Reservation) (*encodedRange, error) {
	head, err := (&pb.RangeResponse{Header: resp.Header}).MarshalVT()
	if err != nil {
		return nil, err
	}
	tail, err := (&pb.RangeResponse{More: resp.More, Count: resp.Count}).MarshalVT()
	if err != nil {
		return nil, err
	}
	var pool mem.BufferPool = w.pool
	if reserved != nil {
		reserved.Send(w.held)
		pool = releasingPool{w.pool, reserved}
	}
	e := &encodedRange{buffers: make(mem.BufferSlice, 0, len(w.pieces)+2), bytes: len(head) + w.bytes + len(tail)}
	e.pairs = w.pairs
	e.count = resp.Count
	e.buffers = append(e.buffers, mem.SliceBuffer(head))
	for _, piece := range w.pieces {
		e.buffers = append(e.buffers, mem.NewBuffer(piece, pool))
	}
	e.buffers = append(e.buffers, mem.SliceBuffer(tail))
	return e, nil
}

// releasingPool is a pool for buffers with reserved memory. When a buffer is returned to the pool, its reserved memory is released.
type releasingPool struct {
	*buffers.Pool
	reserved *budget.Reservation
}

func (r releasingPool) Put(buf *[]byte) {
	bytes := int64(cap(*buf))
	r.Pool.Put(buf)
	r.reserved.Give(bytes)
}
