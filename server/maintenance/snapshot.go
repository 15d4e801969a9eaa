package maintenance

import "io"

// Snapshot is an image of the database file on its way to a client.
type Snapshot interface {
	Size() int64
	io.WriterTo
	io.Closer
}
