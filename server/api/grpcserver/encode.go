package grpcserver

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// appendFrameHeader appends the header of a frame (RFC 9113, section 4.1). A frame has these fields, with their sizes in bytes:
//
//	length 3 | type 1 | flags 1 | stream 4 | payload: length
func appendFrameHeader(to []byte, kind http2.FrameType, flags http2.Flags, stream uint32, length int) []byte {
	to = append(to, byte(length>>16), byte(length>>8), byte(length), byte(kind), byte(flags))
	return binary.BigEndian.AppendUint32(to, stream)
}

func appendFrame(to []byte, kind http2.FrameType, flags http2.Flags, stream uint32, payload []byte) []byte {
	return append(appendFrameHeader(to, kind, flags, stream, len(payload)), payload...)
}

func appendReset(to []byte, stream uint32, code http2.ErrCode) []byte {
	return appendFrame(to, http2.FrameRSTStream, 0, stream, binary.BigEndian.AppendUint32(nil, uint32(code)))
}

// sendControlLocked sends a frame that needs no window, ahead of all responses that wait.
func (c *conn) sendControlLocked(kind http2.FrameType, flags http2.Flags, stream uint32, payload []byte) {
	c.control = appendFrame(c.control, kind, flags, stream, payload)
	c.flushLocked()
}

// permitLocked allows the client to send more bytes on a stream, or on the connection if stream is 0.
func (c *conn) permitLocked(stream uint32, bytes int) {
	c.sendControlLocked(http2.FrameWindowUpdate, 0, stream, binary.BigEndian.AppendUint32(nil, uint32(bytes)))
}

func (c *conn) sendSettingsLocked() {
	var settings []byte
	if c.server.cfg.limitsStreams() {
		most := c.server.cfg.MaxStreams
		settings = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16(nil, uint16(http2.SettingMaxConcurrentStreams)), most)
	}
	c.sendControlLocked(http2.FrameSettings, 0, 0, settings)
	c.permitLocked(0, connWindow-firstWindow)
}

// goAwayLocked tells the client that the server accepts no stream after last.
func (c *conn) goAwayLocked(last uint32, code http2.ErrCode, reason string) {
	payload := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, last), uint32(code))
	c.sendControlLocked(http2.FrameGoAway, 0, 0, append(payload, reason...))
}

// headerBlock collects encoded header fields. Each block can change the table for compression, so blocks must be written in the order in
// which they were encoded. This holds because a batch begins with the control frames, and gets its other headers only after that.
type headerBlock []byte

func (b *headerBlock) Write(p []byte) (int, error) {
	*b = append(*b, p...)
	return len(p), nil
}

// indexedField is a field that the encoder has written as a single byte, its index in the table for compression.
type indexedField struct {
	name, value string
	code        byte
}

// usualFields is the number of fields in most responses: the HTTP status, the content type and the status of the call.
const usualFields = 3

// encodeLocked adds a field to the current block. The encoder would look up each field in several maps. So the connection remembers the
// codes of the usual fields, until a field with a longer encoding may have changed the table.
func (c *conn) encodeLocked(name, value string) {
	for _, f := range c.indexed {
		if f.name == name && f.value == value {
			c.block = append(c.block, f.code)
			return
		}
	}
	before := len(c.block)
	_ = c.encoder.WriteField(hpack.HeaderField{Name: name, Value: value}) // a headerBlock returns no errors
	if len(c.block) > before+1 {
		c.indexed = c.indexed[:0]
	} else if len(c.indexed) < usualFields {
		c.indexed = append(c.indexed, indexedField{name, value, c.block[before]})
	}
}

// beginResponseLocked encodes the fields with which every response begins.
func (c *conn) beginResponseLocked(httpStatus, contentType string) {
	c.encodeLocked(":status", httpStatus)
	c.encodeLocked("content-type", contentType)
}

func (c *conn) encodeMetadataLocked(md metadata.MD) {
	for name, values := range md {
		for _, value := range values {
			if strings.HasSuffix(name, binarySuffix) {
				value = base64.RawStdEncoding.EncodeToString([]byte(value))
			}
			c.encodeLocked(name, value)
		}
	}
}

// appendBlockLocked appends the fields that were encoded since the last call, in a HEADERS frame and as many CONTINUATION frames as they need.
func (c *conn) appendBlockLocked(to []byte, stream uint32, flags http2.Flags) []byte {
	kind, rest := http2.FrameHeaders, c.block
	for len(rest) > frameBytes {
		to = appendFrame(to, kind, flags, stream, rest[:frameBytes])
		kind, flags, rest = http2.FrameContinuation, 0, rest[frameBytes:]
	}
	c.block = c.block[:0]
	return appendFrame(to, kind, flags|http2.FlagHeadersEndHeaders, stream, rest)
}

func (k *call) appendHeadersLocked(to []byte) []byte {
	if x := k.description.http; x != nil {
		return x.appendHeadersLocked(to)
	}
	c := k.conn
	c.beginResponseLocked("200", k.description.contentType)
	if compressor := k.description.compressor; compressor != nil {
		c.encodeLocked(encodingField, compressor.Name())
	}
	c.encodeMetadataLocked(k.out.header)
	return c.appendBlockLocked(to, k.stream, 0)
}

// appendStatusLocked appends the frames that end the stream. If no headers were sent, one block has both the headers and the status.
// Clients take this form as a sign that they may retry the call.
func (k *call) appendStatusLocked(to []byte) []byte {
	if x := k.description.http; x != nil {
		return x.appendEndLocked(to)
	}
	c := k.conn
	if !k.out.headerSent {
		c.beginResponseLocked("200", k.description.contentType)
	}
	c.encodeMetadataLocked(k.out.trailer)
	return c.appendEndLocked(to, k.stream, k.in.ended, k.out.err)
}

// refuseLocked responds with err to a request for which no handler runs.
func (c *conn) refuseLocked(stream uint32, clientEnded bool, err error) {
	httpStatus := http.StatusOK
	if e, ok := err.(httpError); ok {
		httpStatus, err = e.httpStatus, e.error
	}
	c.beginResponseLocked(strconv.Itoa(httpStatus), grpcContent)
	c.control = c.appendEndLocked(c.control, stream, clientEnded, err)
	c.pings.answered = true
}

// appendEndLocked completes the current block with the status of err, and appends it. If the client has not ended its side of the
// stream, a reset tells it to stop sending.
func (c *conn) appendEndLocked(to []byte, stream uint32, clientEnded bool, err error) []byte {
	s := status.Convert(err)
	c.encodeLocked("grpc-status", strconv.Itoa(int(s.Code())))
	if err != nil {
		c.encodeLocked("grpc-message", escape(s.Message()))
		if whole := s.Proto(); len(whole.GetDetails()) > 0 {
			if details, err := proto.Marshal(whole); err == nil { // otherwise, the client still gets the code and the message
				c.encodeLocked(detailsField, base64.RawStdEncoding.EncodeToString(details))
			}
		}
	}
	to = c.appendBlockLocked(to, stream, http2.FlagHeadersEndStream)
	if !clientEnded {
		to = appendReset(to, stream, http2.ErrCodeNo)
	}
	return to
}

// escape encodes the message of a status. It writes % and all bytes that are not printable ASCII as %XX. So it does with spaces at either
// end, which HTTP/2 does not allow in a value.
func escape(message string) string {
	message = strings.ToValidUTF8(message, "\uFFFD")
	var escaped strings.Builder
	for i, b := range []byte(message) {
		if b < ' ' || b > '~' || b == '%' || b == ' ' && (i == 0 || i == len(message)-1) {
			fmt.Fprintf(&escaped, "%%%02X", b)
		} else {
			escaped.WriteByte(b)
		}
	}
	return escaped.String()
}
