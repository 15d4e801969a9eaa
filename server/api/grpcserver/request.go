package grpcserver

import (
	"context"
	"encoding/base64"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/gzip" // registers the compressor
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

const (
	grpcContent   = "application/grpc"
	pathField     = ":path"
	timeoutField  = "grpc-timeout"
	encodingField = "grpc-encoding"
	detailsField  = "grpc-status-details-bin"
	binarySuffix  = "-bin" // ends the names of fields whose values are in base64
)

// keptHeaderBytes is the largest size of headers that a connection keeps for its next call.
const keptHeaderBytes = 8 << 10

// headerReader decodes the headers of the calls on a connection.
//
// These calls usually differ only in their method and their timeout. So the reader compares the other fields with those of the previous
// call. If they are equal, the calls share one description, and the metadata is neither checked nor built again.
type headerReader struct {
	decoder *hpack.Decoder

	// The headers that were read last. If bytes exceeds MaxHeaderBytes, fields is incomplete.
	fields        []hpack.HeaderField
	bytes         int
	path, timeout string

	previous    []hpack.HeaderField
	description *description // of previous
}

// description contains everything that the headers say about a call, except for its method and its timeout.
type description struct {
	ctx         context.Context // has the metadata
	metadata    metadata.MD
	contentType string
	compressor  encoding.Compressor // nil if messages are not compressed
	http        *exchange           // set instead of the other fields if the request is no gRPC call
}

func (r *headerReader) init() { r.decoder = hpack.NewDecoder(tableBytes, r.add) }

// read reads and decodes the headers that begin with the frame first.
func (r *headerReader) read(framer *http2.Framer, first *http2.HeadersFrame) error {
	block := first.HeaderBlockFragment()
	if !first.HeadersEnded() {
		block = slices.Clone(block) // the framer reuses its buffer
	}
	for frames, ended := 1, first.HeadersEnded(); !ended; frames++ {
		if len(block)+frames*frameHeaderBytes > 2*MaxHeaderBytes {
			return violation{http2.ErrCodeEnhanceYourCalm, "the headers of a call are too large"}
		}
		frame, err := framer.ReadFrame()
		if err != nil {
			return err
		}
		next := frame.(*http2.ContinuationFrame) // the framer returns an error for any other frame
		block, ended = append(block, next.HeaderBlockFragment()...), next.HeadersEnded()
	}
	r.fields, r.bytes, r.path, r.timeout = r.fields[:0], 0, "", ""
	_, err := r.decoder.Write(block)
	if err == nil {
		err = r.decoder.Close()
	}
	if err != nil {
		return violation{http2.ErrCodeCompression, err.Error()}
	}
	return nil
}

func (r *headerReader) add(field hpack.HeaderField) {
	if r.bytes > MaxHeaderBytes {
		return
	}
	r.bytes += int(field.Size())
	switch field.Name {
	case pathField:
		r.path, field.Value = field.Value, ""
	case timeoutField:
		r.timeout, field.Value = field.Value, ""
	}
	r.fields = append(r.fields, field)
}

// describe returns the description of the headers that were read last.
func (r *headerReader) describe(base context.Context, stream uint32) (*description, error) {
	fields := r.fields
	if r.bytes > keptHeaderBytes {
		r.fields = nil
	}
	switch {
	case r.bytes > MaxHeaderBytes:
		if !slices.ContainsFunc(fields, announcesGRPC) { // a client of HTTP would take the status 200 for a success
			return nil, httpError{errLargeHeaders, http.StatusRequestHeaderFieldsTooLarge}
		}
		return nil, errLargeHeaders
	case r.path != "" && r.description != nil && slices.Equal(fields, r.previous):
		return r.description, nil
	case r.path == "" || !isWellFormed(fields):
		return nil, http2.StreamError{StreamID: stream, Code: http2.ErrCodeProtocol}
	}
	d, err := newDescription(base, fields)
	if err == nil && r.bytes <= keptHeaderBytes {
		r.previous, r.description = append(r.previous[:0], fields...), d
	}
	return d, err
}

// isWellFormed reports whether fields are valid as the headers of a request (RFC 9113, sections 8.2 and 8.3).
func isWellFormed(fields []hpack.HeaderField) bool {
	var pseudo []string
	for i, f := range fields {
		switch f.Name {
		case ":method", ":scheme", ":authority", pathField:
			if i > len(pseudo) || slices.Contains(pseudo, f.Name) { // they must come first, and only once
				return false
			}
			pseudo = append(pseudo, f.Name)
		case "connection":
			return false
		default:
			if !httpguts.ValidHeaderFieldName(f.Name) || f.Name != strings.ToLower(f.Name) {
				return false
			}
		}
		if !httpguts.ValidHeaderFieldValue(f.Value) {
			return false
		}
	}
	return slices.Contains(pseudo, ":method") && slices.Contains(pseudo, ":scheme")
}

// httpError is the error for a request that is no gRPC call. Its response has an HTTP status other than 200.
type httpError struct {
	error
	httpStatus int
}

func newDescription(base context.Context, fields []hpack.HeaderField) (*description, error) {
	d, md, httpMethod, compression := &description{}, metadata.MD{}, "", ""
	undecodable := "" // the name of a field; this matters only in a gRPC call
	for _, f := range fields {
		switch f.Name {
		case ":method":
			httpMethod = f.Value
		case encodingField:
			compression = f.Value
		case "content-type":
			d.contentType = f.Value
			md[f.Name] = []string{f.Value}
		case ":scheme", pathField, timeoutField, "te":
		default:
			value, err := decodeValue(f)
			if err != nil {
				undecodable = f.Name
			}
			md[f.Name] = append(md[f.Name], value)
		}
	}
	if !IsGRPCContent(d.contentType) {
		err := status.Errorf(codes.InvalidArgument, "the content type of a gRPC call must be %s, not %.100q", grpcContent, d.contentType)
		return nil, httpError{err, http.StatusUnsupportedMediaType}
	}
	if undecodable != "" {
		return nil, status.Errorf(codes.Internal, "the value of the metadata %.100q is not in base64", undecodable)
	}
	if httpMethod != http.MethodPost {
		err := status.Errorf(codes.Internal, "the HTTP method of a gRPC call must be POST, not %.100q", httpMethod)
		return nil, httpError{err, http.StatusMethodNotAllowed}
	}
	if compression != "" && compression != encoding.Identity {
		if d.compressor = encoding.GetCompressor(compression); d.compressor == nil {
			return nil, status.Errorf(codes.Unimplemented, "the compression %.100q is not supported: use gzip or none", compression)
		}
	}
	d.ctx, d.metadata = metadata.NewIncomingContext(base, md), md
	return d, nil
}

// IsGRPCContent reports whether a content type is application/grpc, with or without an encoding, as in application/grpc+proto.
func IsGRPCContent(kind string) bool {
	rest, ok := strings.CutPrefix(kind, grpcContent)
	return ok && (rest == "" || rest[0] == '+' || rest[0] == ';')
}

func announcesGRPC(f hpack.HeaderField) bool {
	return f.Name == "content-type" && IsGRPCContent(f.Value)
}

func decodeValue(f hpack.HeaderField) (string, error) {
	if !strings.HasSuffix(f.Name, binarySuffix) {
		return f.Value, nil
	}
	value, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(f.Value, "=")) // clients may omit the padding
	return string(value), err
}

// parseTimeout parses the timeout of a call, which consists of up to eight digits and a unit, such as "250m" for 250 ms.
func parseTimeout(text string) (timeout time.Duration, ok bool) {
	if len(text) < 2 || len(text) > 9 {
		return 0, false
	}
	unit := strings.IndexByte("HMSmun", text[len(text)-1])
	n, err := strconv.ParseUint(text[:len(text)-1], 10, 64)
	if unit < 0 || err != nil {
		return 0, false
	}
	size := [...]time.Duration{time.Hour, time.Minute, time.Second, time.Millisecond, time.Microsecond, time.Nanosecond}[unit]
	return min(time.Duration(n), math.MaxInt64/size) * size, true
}

// newCall returns the call for the headers that were read last, or the reason why it is refused.
func (c *conn) newCall(stream uint32, isLast bool) (*call, error) {
	r := &c.headers
	fields := r.fields
	d, err := r.describe(c.base, stream)
	if err != nil {
		if e, _ := err.(httpError); e.httpStatus == http.StatusUnsupportedMediaType && c.httpTLS != nil {
			return c.newExchange(stream, fields, isLast)
		}
		return nil, err
	}
	m := c.server.methods[r.path]
	if m == nil {
		return nil, c.server.unknown(r.path)
	}
	k := &call{conn: c, stream: stream, method: m, bytes: int64(callBytes + r.bytes)}
	k.describe(d)
	if r.timeout == "" {
		return k, nil
	}
	timeout, ok := parseTimeout(r.timeout)
	if !ok {
		return nil, httpError{status.Errorf(codes.Internal, "the timeout %.100q is invalid", r.timeout), http.StatusBadRequest}
	}
	if k.ctx.deadline = time.Now().Add(timeout); timeout == 0 {
		k.ctx.cancel(context.DeadlineExceeded)
	}
	return k, nil
}

// describe sets the description of a new call, and the values of its context.
func (k *call) describe(d *description) {
	k.description = d
	k.ctx.Context, k.ctx.metadata = grpc.NewContextWithServerTransportStream(d.ctx, transportStream{k}), d.metadata
	if arrived := k.conn.server.cfg.Arrived; arrived != nil {
		k.ctx.Context = arrived(k.ctx.Context, k.method.FullMethod)
	}
}

// unknown returns the error for a path without a method. Clients look for the words "unknown service" and "unknown method".
func (s *Server) unknown(path string) error {
	service, name, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	if _, known := s.services[service]; known {
		return status.Errorf(codes.Unimplemented, "unknown method %.200s for service %s", name, service)
	}
	return status.Errorf(codes.Unimplemented, "unknown service %.200s", service)
}
