package clientpath

// The parts of HTTP/2 (RFC 9113) that a link needs.
const (
	http2Preface     = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	frameHeaderBytes = 9

	frameHeaders      = 0x1
	framePing         = 0x6
	frameGoAway       = 0x7
	frameContinuation = 0x9

	flagAck        = 0x1
	flagEndHeaders = 0x4
)

var pingFrame = append([]byte{0, 0, 8, framePing, 0, 0, 0, 0, 0}, "upkeep.."...)

// frames follows the frames in one direction of an HTTP/2 connection.
type frames struct {
	skip   int    // number of bytes until the next header begins
	header []byte // the bytes of an incomplete header
	// interruptible is set after the first frame, except in the middle of a block of headers.
	interruptible bool
}

// read takes the next bytes, and calls found, if it is not nil, for each frame that begins in them.
func (f *frames) read(data []byte, found func(kind, flags byte)) {
	for len(data) > 0 {
		n := min(f.skip, len(data))
		f.skip, data = f.skip-n, data[n:]
		n = min(frameHeaderBytes-len(f.header), len(data))
		f.header, data = append(f.header, data[:n]...), data[n:]
		if len(f.header) < frameHeaderBytes {
			return
		}
		kind, flags := f.header[3], f.header[4]
		f.skip, f.header = int(f.header[0])<<16|int(f.header[1])<<8|int(f.header[2]), f.header[:0]
		f.interruptible = kind != frameHeaders && kind != frameContinuation || flags&flagEndHeaders != 0
		if found != nil {
			found(kind, flags)
		}
	}
}

// between reports whether another frame may be inserted at this position.
func (f *frames) between() bool { return f.interruptible && f.skip == 0 && len(f.header) == 0 }
