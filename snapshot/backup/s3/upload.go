package s3

import (
	"bytes"
	"cmp"
	"context"
	"crypto/fips140"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

const (
	// defaultPartBytes is the size of the parts in which a large object is sent. One part is held in memory. Smaller
	// objects are sent in one request.
	defaultPartBytes = 16 << 20
	// plannedParts is the planned maximum number of parts. S3 allows maxParts; the rest is for objects that turn out
	// slightly larger than expected.
	plannedParts = 9000
	maxParts     = 10_000
	// abortTimeout is how long a failed upload waits for the server to remove its parts.
	abortTimeout = 30 * time.Second
)

// upload sends the data from r, in parts if it is large. If r returns an error, no object is created.
func (s *store) upload(ctx context.Context, key string, expected int64, r io.Reader) error {
	size := s.partBytes(expected)
	part, err := readPart(r, nil, size)
	if err != nil {
		return err
	}
	if int64(len(part)) < size {
		_, err := s.try(ctx, func() (err error) {
			fips140.WithoutEnforcement(func() { // MD5 only detects damage in transit
				_, err = s.client().PutObject(ctx, s.options.Bucket, key, bodyOf(ctx, part), int64(len(part)),
					minio.PutObjectOptions{ContentType: contentType, SendContentMd5: true, DisableMultipart: true})
			})
			return err
		})
		return err
	}
	var id string
	if _, err := s.try(ctx, func() (err error) {
		id, err = s.core().NewMultipartUpload(ctx, s.options.Bucket, key,
			minio.PutObjectOptions{ContentType: contentType})
		return err
	}); err != nil {
		return err
	}
	u := &multipart{store: s, key: key, id: id, partSize: size}
	if err := u.run(ctx, part, r); err != nil {
		// The context may have ended, so use another one. Sweep removes the parts if this fails.
		ctx, cancel := routine.Tidying(ctx, abortTimeout)
		defer cancel()
		_ = s.core().AbortMultipartUpload(ctx, s.options.Bucket, key, id)
		return err
	}
	return nil
}

const contentType = "application/octet-stream"

// body is the body of a request. It reports that it is being read, so that a slow upload is not taken for one that
// hangs.
type body struct {
	io.ReadSeeker
	ctx context.Context
}

func bodyOf(ctx context.Context, part []byte) body { return body{bytes.NewReader(part), ctx} }

func (b body) Read(p []byte) (int, error) {
	pace.Advanced(b.ctx)
	return b.ReadSeeker.Read(p)
}

// partBytes returns the size of the parts of an object with at most the expected size. Some servers, such as Cloudflare R2, require that all
// parts of an object have the same size, except the last one.
func (s *store) partBytes(expected int64) int64 {
	return max(cmp.Or(s.options.PartBytes, defaultPartBytes), (expected/plannedParts+(1<<20))>>20<<20)
}

// readPart reads the next part, which has size bytes unless r ends before. It reuses the memory of the previous part. The memory grows with
// the data, because most objects are much smaller than a part.
func readPart(r io.Reader, part []byte, size int64) ([]byte, error) {
	const first = 64 << 10
	for part = part[:0]; int64(len(part)) < size; {
		if len(part) == cap(part) {
			part = append(make([]byte, 0, min(size, max(first, 2*int64(len(part))))), part...)
		}
		n, err := r.Read(part[len(part):cap(part)])
		part = part[:len(part)+n]
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, err
		}
	}
	return part, nil
}

// multipart is an object that is sent in several parts.
type multipart struct {
	*store
	key, id  string
	partSize int64
	parts    []minio.CompletePart
	size     int64
}

// run sends the given first part, and then the data from r.
//
// All parts are sent from the same buffer, one after another. After a failed request, the next part gets a new buffer, because the transport
// may still be reading the old one.
func (u *multipart) run(ctx context.Context, part []byte, r io.Reader) error {
	for len(part) > 0 {
		if len(u.parts) == maxParts {
			return fmt.Errorf("the data is larger than expected: more than %d parts of %d MiB", maxParts, u.partSize>>20)
		}
		failed, err := u.send(ctx, part)
		if err != nil {
			return err
		}
		if failed {
			part = nil
		}
		if part, err = readPart(r, part, u.partSize); err != nil {
			return err
		}
	}
	_, err := u.try(ctx, func() error {
		_, err := u.core().CompleteMultipartUpload(ctx, u.options.Bucket, u.key, u.id, u.parts, minio.PutObjectOptions{})
		return err
	})
	if err == nil {
		return nil
	}
	// The response may have been lost, and a retry then fails because the upload no longer exists. Check whether the
	// object is complete.
	if info, statErr := u.stat(ctx, u.key); statErr == nil && info.Size == u.size {
		return nil
	}
	return err
}

func (u *multipart) send(ctx context.Context, part []byte) (failed bool, err error) {
	number := len(u.parts) + 1
	var sum [md5.Size]byte
	fips140.WithoutEnforcement(func() { sum = md5.Sum(part) }) // only detects damage in transit
	failed, err = u.try(ctx, func() error {
		sent, err := u.core().PutObjectPart(ctx, u.options.Bucket, u.key, u.id, number, bodyOf(ctx, part),
			int64(len(part)), minio.PutObjectPartOptions{Md5Base64: base64.StdEncoding.EncodeToString(sum[:])})
		if err == nil {
			u.parts = append(u.parts, minio.CompletePart{PartNumber: number, ETag: sent.ETag})
		}
		return err
	})
	u.size += int64(len(part))
	return failed, err
}
