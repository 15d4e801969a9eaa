package gateway

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

const rangePath = "/v3/kv/range"

// wholeKeys is the maximum number of pairs that are read with a single call of Range and sent as a single message, whatever
// their size. A larger range also needs a call of RangeStream, which takes as long as about twenty small calls.
const wholeKeys = 32

// firstBytes limits the total size of the pairs from Range that are sent before those from RangeStream. At least one pair
// is sent.
const firstBytes = 256 << 10

// ranges serves rangePath. It writes a large response while reading it. So a request needs only a few megabytes of memory,
// whatever the size of the range. The first pairs come from a call of Range, which also returns the header and the number
// of keys. The others come from RangeStream, at the same revision:
//
//	Range        {"header":{…},"kvs":[{…},{…}
//	RangeStream  ,{…},{…},{…}
//	             ],"count":"300000"}
type ranges struct {
	mux *runtime.ServeMux
	kv  pb.KVClient
}

func (h ranges) serve(w http.ResponseWriter, r *http.Request, _ map[string]string) {
	_, marshaler := runtime.MarshalerForRequest(h.mux, r)
	var metadata runtime.ServerMetadata
	var answer rangeAnswer
	request := &pb.RangeRequest{}
	ctx, err := runtime.AnnotateContext(r.Context(), h.mux, r, pb.KV_Range_FullMethodName, runtime.WithHTTPPathPattern(rangePath))
	if err == nil {
		err = decodeOne(marshaler, r.Body, request)
	}
	if err == nil {
		answer, err = h.read(ctx, request, &metadata)
		ctx = runtime.NewServerMetadataContext(ctx, metadata)
	}
	switch {
	case err != nil:
		runtime.HTTPError(ctx, h.mux, marshaler, w, r, err)
	case answer.rest == nil:
		runtime.ForwardResponseMessage(ctx, h.mux, marshaler, w, r, answer.first)
	default:
		begin := &pb.RangeResponse{Header: answer.first.Header, Kvs: answer.first.Kvs}
		runtime.ForwardResponseMessage(ctx, h.mux, openMarshaler{marshaler}, w, r, begin)
		if answer.writeRest(w, marshaler) != nil {
			// The status was already sent, so the client can detect the incomplete body only by the closed connection.
			panic(http.ErrAbortHandler)
		}
	}
}

// decodeOne decodes a body with a single message, and reads the body to its end. The body may be empty.
func decodeOne(marshaler runtime.Marshaler, body io.Reader, message any) error {
	if err := marshaler.NewDecoder(body).Decode(message); err != nil && !errors.Is(err, io.EOF) {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	_, _ = io.Copy(io.Discard, body) // ignore errors, because the message is complete
	return nil
}

// rangeAnswer is the response to a range request.
type rangeAnswer struct {
	// first is the response to Range. It contains all pairs if the range is small.
	first *pb.RangeResponse
	// next is the first message from RangeStream. Its pairs follow those in first.
	next *pb.RangeResponse
	// rest is the stream with the pairs after next. It is nil if first contains all pairs.
	rest grpc.ServerStreamingClient[pb.RangeStreamResponse]
}

// read starts to read a range. It returns all errors that occur before the first pairs of the stream are available.
func (h ranges) read(ctx context.Context, r *pb.RangeRequest, metadata *runtime.ServerMetadata) (rangeAnswer, error) {
	limit := r.Limit
	cut := streamable(r) && (limit <= 0 || limit > wholeKeys)
	if cut {
		r.Limit = wholeKeys
	}
	first, err := h.kv.Range(ctx, r, grpc.Header(&metadata.HeaderMD), grpc.Trailer(&metadata.TrailerMD))
	r.Limit = limit
	if err != nil || !cut || !first.More {
		return rangeAnswer{first: first}, err
	}
	// Keep only a few of these pairs, because their memory is no longer reserved while RangeStream waits for memory.
	// RangeStream reads the others again.
	first.Kvs = startOf(first.Kvs, firstBytes)
	kept := len(first.Kvs)
	if b, ok := ctx.Value(bodyKey{}).(*body); ok {
		b.dropResponses()
	}
	others := &pb.RangeRequest{
		Key: append(bytes.Clone(first.Kvs[kept-1].Key), 0), RangeEnd: r.RangeEnd, KeysOnly: r.KeysOnly,
		Revision: r.Revision, Serializable: true,
	}
	if r.Revision <= 0 {
		others.Revision = first.Header.Revision
	}
	if limit > 0 {
		others.Limit = limit - int64(kept)
	}
	first.More = limit > 0 && first.Count > limit
	rest, err := h.kv.RangeStream(ctx, others)
	if err != nil {
		return rangeAnswer{}, err
	}
	next, err := rest.Recv()
	if status.Code(err) == codes.OutOfRange && r.Revision <= 0 {
		return h.read(ctx, r, metadata) // the revision was compacted between the two calls, so start again
	}
	return rangeAnswer{first: first, next: next.GetRangeResponse(), rest: rest}, err
}

// startOf returns a copy of the first pairs of kvs. Together, they have at most the given size, unless the first one is
// larger.
func startOf(kvs []*mvccpb.KeyValue, bytes int) []*mvccpb.KeyValue {
	n := 1
	for size := proto.Size(kvs[0]); n < len(kvs); n++ {
		if size += proto.Size(kvs[n]); size > bytes {
			break
		}
	}
	return slices.Clone(kvs[:n])
}

// streamable reports whether RangeStream returns the same pairs as Range, in the same order. It is
// false for a single key, which needs no stream.
func streamable(r *pb.RangeRequest) bool {
	return len(r.RangeEnd) > 0 && !r.CountOnly && r.SortTarget == pb.RangeRequest_KEY && r.SortOrder != pb.RangeRequest_DESCEND &&
		r.MinModRevision == 0 && r.MaxModRevision == 0 && r.MinCreateRevision == 0 && r.MaxCreateRevision == 0
}

// piecePatience is the maximum time for a client to receive one piece of a range. It is limited because other requests
// may be waiting for the memory that the piece uses.
const piecePatience = 30 * time.Second

// writeRest writes the remaining pairs and the end of the response. The pairs in a.first have
// already been written.
func (a rangeAnswer) writeRest(w http.ResponseWriter, marshaler runtime.Marshaler) error {
	out := bufio.NewWriterSize(w, 32<<10)
	// Errors from setting deadlines are ignored. They only mean that the writer does not support deadlines.
	control := http.NewResponseController(w)
	defer control.SetWriteDeadline(time.Time{})
	for piece := a.next; ; {
		_ = control.SetWriteDeadline(time.Now().Add(piecePatience))
		if err := writePairs(out, piece.GetKvs()); err != nil {
			return err
		}
		// The next piece may wait for memory longer than the deadline. Over HTTP/2, a passed deadline ends a response even if nothing is
		// being written.
		_ = control.SetWriteDeadline(time.Time{})
		message, err := a.rest.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		piece = message.RangeResponse
	}
	_ = control.SetWriteDeadline(time.Now().Add(piecePatience))
	end, err := marshaler.Marshal(&pb.RangeResponse{More: a.first.More, Count: a.first.Count})
	if err != nil {
		return err
	}
	_, _ = out.WriteString("],")
	_, _ = out.Write(end[len("{"):])
	return out.Flush() // returns the first error of any write
}

func writePairs(out *bufio.Writer, kvs []*mvccpb.KeyValue) error {
	for _, kv := range kvs {
		if _, err := out.Write(appendPair(append(out.AvailableBuffer(), ','), kv)); err != nil {
			return err
		}
	}
	return nil
}

// openMarshaler omits the end of a message whose last field is a list, so that more elements can be appended.
type openMarshaler struct{ runtime.Marshaler }

func (m openMarshaler) Marshal(v any) ([]byte, error) {
	text, err := m.Marshaler.Marshal(v)
	return bytes.TrimSuffix(text, []byte("]}")), err
}
