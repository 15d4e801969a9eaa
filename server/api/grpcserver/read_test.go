package grpcserver

import (
	"bytes"
	"io"
	"slices"
	"testing"
)

// arrivals returns pieces as a socket would, and records the size of the buffer for each read.
type arrivals struct {
	pieces  [][]byte
	buffers []int
}

func (a *arrivals) Read(p []byte) (int, error) {
	a.buffers = append(a.buffers, len(p))
	if len(a.pieces) == 0 {
		return 0, io.EOF
	}
	n := copy(p, a.pieces[0])
	if a.pieces[0] = a.pieces[0][n:]; len(a.pieces[0]) == 0 {
		a.pieces = a.pieces[1:]
	}
	return n, nil
}

// A connection waits with its small buffer, and borrows a large one only while data is arriving.
func TestReadBuffers(t *testing.T) {
	pieces := [][]byte{[]byte("small"), bytes.Repeat([]byte("large"), 10_000), []byte("last")}
	from := &arrivals{pieces: slices.Clone(pieces)}
	in := &input{from: from, beforeRead: func() {}}
	got, err := io.ReadAll(in)
	if err != nil || !bytes.Equal(got, bytes.Join(pieces, nil)) {
		t.Errorf("read %d bytes: %v", len(got), err)
	}
	want := []int{smallReadBytes, smallReadBytes, largeReadBytes, largeReadBytes, smallReadBytes, smallReadBytes}
	if !slices.Equal(from.buffers, want) || in.large != nil {
		t.Errorf("the buffers had %v bytes, want %v; a large one is left: %v", from.buffers, want, in.large != nil)
	}
}
