package restore

import (
	"bytes"
	"io"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
)

// TestUploadWithoutRoom: receiving a snapshot stops as soon as it exceeds the available space, and the error contains the size that would
// fit.
func TestUploadWithoutRoom(t *testing.T) {
	chunk := &upkeeppb.RestoreRequest{Piece: make([]byte, 1<<20)}
	sent := 0
	next := func() (*upkeeppb.RestoreRequest, error) {
		if sent++; sent == 3 {
			return nil, io.EOF
		}
		return chunk, nil
	}
	var received bytes.Buffer
	if err := receiveChunks(&received, 3<<20, chunk, next); err != nil || received.Len() != 3<<20 {
		t.Errorf("a snapshot that just fits: %v after %d bytes", err, received.Len())
	}
	sent = 0
	received.Reset()
	s := status.Convert(receiveChunks(&received, 5<<19, chunk, next))
	const want = "nothing was restored: the disk of the member needs room for three files of the size of the snapshot, but has room only for three of 2.5 MiB"
	if s.Code() != codes.ResourceExhausted || s.Message() != want || received.Len() != 2<<20 {
		t.Errorf("%v after %d bytes", s, received.Len())
	}
}
