package grpcconn

import "golang.org/x/net/http2"

// headerBytes is the size of the header of an HTTP/2 frame. A frame (RFC 9113, section 4.1)
// consists of these fields, with their sizes in bytes:
//
//	length 3 | type 1 | flags 1 | stream 4 | payload: length
const headerBytes = 9

// frames finds the boundaries of frames in a stream of bytes, which may arrive in pieces of any size.
type frames struct {
	header [headerBytes]byte
	read   int // number of header bytes received; 0 between frames
	left   int // number of payload bytes still to come
	// open is set while a header block is incomplete. Until it is complete, no other frame may be inserted.
	open bool
}

// between reports whether another frame may be written at this position.
func (f *frames) between() bool { return f.read == 0 && f.left == 0 && !f.open }

// next returns the index in b at which the next frame begins. It is at least len(b) if no frame begins in b.
func (f *frames) next(b []byte) int {
	if f.read == 0 {
		return f.left
	}
	header := f.header
	return copy(header[f.read:], b) + payloadBytes(header[:])
}

// add advances the position by b. If onHeader is not nil, add calls it with each header that b
// completes.
func (f *frames) add(b []byte, onHeader func(header []byte)) {
	for len(b) > 0 {
		if f.left > 0 {
			n := min(f.left, len(b))
			f.left -= n
			b = b[n:]
			continue
		}
		n := copy(f.header[f.read:], b)
		f.read += n
		b = b[n:]
		if f.read < headerBytes {
			return
		}
		f.read, f.left = 0, payloadBytes(f.header[:])
		if onHeader != nil {
			onHeader(f.header[:])
		}
		switch http2.FrameType(f.header[3]) {
		case http2.FrameHeaders, http2.FrameContinuation:
			f.open = !http2.Flags(f.header[4]).Has(http2.FlagHeadersEndHeaders)
		}
	}
}

func payloadBytes(header []byte) int { return int(header[0])<<16 | int(header[1])<<8 | int(header[2]) }
