package grpcserver

import (
	"io"
	"sync"
)

const smallReadBytes, largeReadBytes = 2 << 10, 32 << 10

var largeReadBuffers = sync.Pool{New: func() any { return new([largeReadBytes]byte) }}

// input buffers the bytes from a client. It waits for them with a small buffer, because most connections are idle most of the time. If a
// read fills its buffer, more has probably arrived, and the next read borrows a large one.
type input struct {
	from io.Reader
	// beforeRead is called whenever all bytes have been used, before the next read, which may block.
	beforeRead func()

	unread []byte
	filled bool  // whether the last read filled its buffer
	err    error // the error of the last read
	large  *[largeReadBytes]byte
	small  []byte
}

func (in *input) Read(p []byte) (int, error) {
	if len(in.unread) == 0 && in.err == nil {
		in.beforeRead()
		buffer := in.buffer()
		var n int
		n, in.err = in.from.Read(buffer)
		in.unread, in.filled = buffer[:n], n == len(buffer)
	}
	if len(in.unread) == 0 {
		return 0, in.err
	}
	n := copy(p, in.unread)
	in.unread = in.unread[n:]
	return n, nil
}

// buffer returns the buffer for the next read.
func (in *input) buffer() []byte {
	if in.filled {
		if in.large == nil {
			in.large = largeReadBuffers.Get().(*[largeReadBytes]byte)
		}
		return in.large[:]
	}
	if in.large != nil {
		largeReadBuffers.Put(in.large)
		in.large, in.unread = nil, nil
	}
	if in.small == nil {
		in.small = make([]byte, smallReadBytes)
	}
	return in.small
}
