package s3

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/minio/minio-go/v7"
)

// errChanged is returned if the object is replaced during a download.
var errChanged = errors.New("the object was replaced while it was read; start again")

// download reads an object. If the connection breaks, it continues where it stopped. Only consecutive tries without
// data count as failures, so there is no limit on the number of interruptions.
type download struct {
	ctx    context.Context // context of the whole download
	store  *store
	name   string
	body   io.ReadCloser // nil after the connection broke
	etag   string
	size   int64
	offset int64 // offset of the next byte
}

func (s *store) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	d := &download{ctx: ctx, store: s, name: name}
	// Send the first request now, so that Get returns an error if the object does not exist.
	if _, err := s.try(ctx, d.open); err != nil {
		return nil, s.withRetrieval(name, s.explain("reading "+name, err))
	}
	return d, nil
}

// open requests the rest of the object.
func (d *download) open() error {
	options := minio.GetObjectOptions{}
	if d.offset > 0 {
		if err := options.SetRange(d.offset, 0); err != nil {
			return err
		}
	}
	if d.etag != "" {
		if err := options.SetMatchETag(d.etag); err != nil {
			return err
		}
	}
	core := d.store.core()
	body, info, header, err := core.GetObject(d.ctx, d.store.options.Bucket, d.store.options.Prefix+d.name, options)
	switch {
	case minio.ToErrorResponse(err).Code == minio.PreconditionFailed:
		return errChanged
	case err != nil:
		return err
	case d.offset == 0:
		d.etag, d.size = info.ETag, info.Size
	case header.Get("Content-Range") == "": // the server ignores ranges and starts at the beginning
		if _, err := io.CopyN(io.Discard, body, d.offset); err != nil {
			return errors.Join(err, body.Close())
		}
	}
	d.body = body
	return nil
}

func (d *download) Read(p []byte) (n int, err error) {
	if len(p) == 0 {
		return 0, nil
	}
	ended := false
	_, err = d.store.try(d.ctx, func() error {
		n, err = d.readOnce(p)
		ended = err == io.EOF
		if n > 0 || ended {
			return nil
		}
		return err
	})
	switch {
	case err != nil:
		return 0, d.store.explain(fmt.Sprintf("reading %s from byte %d on", d.name, d.offset), err)
	case ended && n == 0:
		return 0, io.EOF
	}
	return n, nil
}

// readOnce reads from the current connection, or opens a new one. It returns io.EOF only at the end of the object.
func (d *download) readOnce(p []byte) (int, error) {
	if d.body == nil {
		if d.offset == d.size {
			return 0, io.EOF
		}
		if err := d.open(); err != nil {
			return 0, err
		}
	}
	n, err := d.body.Read(p)
	d.offset += int64(n)
	if err == io.EOF && d.offset < d.size {
		err = io.ErrUnexpectedEOF
	}
	if err != nil && err != io.EOF {
		_ = d.body.Close() // an error of Close does not matter, because the read has already failed
		d.body = nil
	}
	return n, err
}

func (d *download) Close() error {
	if d.body == nil {
		return nil
	}
	return d.body.Close()
}
