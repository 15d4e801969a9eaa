package gateway

import (
	"bytes"
	"cmp"
	"io"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/protobuf/proto"
)

// largeDecoder decodes a large body with a single message. The usual decoder scans the text twice and copies it several
// times, only to find its end, which takes longer than the decoding itself. So it gets only the bodies that protojson
// refuses, and decides on their errors. It also gets those with an exponent, because protojson takes 1e for a number.
// BenchmarkCalls/RefusedPutLargeJSON in package rpc shows the gain.
func (m *marshaler) largeDecoder(b *body) runtime.Decoder {
	return runtime.DecoderFunc(func(v any) error {
		var text bytes.Buffer
		_, err := io.CopyN(&text, b, largeBodyBytes+1) // so the memory for the rest is reserved before it is allocated
		if err == nil {
			text.Grow(int(b.length) - text.Len() + bytes.MinRead)
			_, err = text.ReadFrom(b)
		}
		message, ok := v.(proto.Message)
		if ok && !b.shape.HasExponent() && m.UnmarshalOptions.Unmarshal(text.Bytes(), message) == nil {
			return nil
		}
		return m.JSONPb.NewDecoder(io.MultiReader(&text, endedReader{cmp.Or(err, io.EOF)})).Decode(v)
	})
}

// endedReader repeats the error with which another reader has ended.
type endedReader struct{ err error }

func (r endedReader) Read([]byte) (int, error) { return 0, r.err }
