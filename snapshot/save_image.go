package snapshot

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
)

// Image is a consistent copy of a database, without trailer.
type Image interface {
	Size() int64
	io.WriterTo
}

// SaveImage writes an image to path and adds the trailer. Like Save, it leaves either a complete and durable file at
// path, or the older one.
func SaveImage(ctx context.Context, image Image, path string, options SaveOptions) (Saved, error) {
	options.fill()
	var saved Saved
	err := writeTo(options.FS, path, func(f io.Writer) error {
		w := &imageWriter{ctx: ctx, file: f, progress: options.Progress, total: image.Size() + sha256.Size}
		hash := sha256.New()
		if _, err := image.WriteTo(io.MultiWriter(w, hash)); err != nil {
			return err
		}
		if w.written != image.Size() {
			return fmt.Errorf("%w: %d of %d bytes", ErrIncomplete, w.written, image.Size())
		}
		hash.Sum(saved.SHA256[:0])
		_, err := w.Write(saved.SHA256[:])
		saved.Size = w.written
		return err
	})
	if err != nil {
		return Saved{}, err
	}
	return saved, nil
}

type imageWriter struct {
	ctx            context.Context
	file           io.Writer
	progress       func(int64, int64)
	written, total int64
}

func (w *imageWriter) Write(p []byte) (int, error) {
	if err := context.Cause(w.ctx); err != nil {
		return 0, err
	}
	n, err := w.file.Write(p)
	w.written += int64(n)
	w.progress(w.written, w.total)
	return n, err
}
