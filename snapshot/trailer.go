package snapshot

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// The size of every database is a multiple of sectorBytes. So the size of a file shows whether it has a trailer.
const sectorBytes = 512

var (
	// ErrMissingHash is returned for a file without a trailer. The text is that of etcdutl.
	ErrMissingHash = errors.New("snapshot missing hash but --skip-hash-check=false")
	// ErrHashMismatch matches all errors about a file that does not match its trailer.
	ErrHashMismatch = errors.New("snapshot does not match its hash")
)

// hashMismatch is an ErrHashMismatch with the message that etcdutl prints.
type hashMismatch struct{ expected, got []byte }

func (e *hashMismatch) Error() string {
	return fmt.Sprintf("expected sha256 %v, got %v", e.expected, e.got)
}

func (e *hashMismatch) Is(target error) bool { return target == ErrHashMismatch }

// hasTrailer reports whether a file of this size ends with a trailer.
func hasTrailer(size int64) bool { return size%sectorBytes == sha256.Size }

// Verify reads a snapshot file and compares it with its trailer. Errors include ErrMissingHash, ErrHashMismatch, and
// ErrNotDatabase for a file that has another format or is incomplete.
func Verify(ctx context.Context, path string) error {
	if err := CheckFormat(path); err != nil {
		return err
	}
	f, err := vfs.OS{}.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	t := newTrailerHash()
	if _, err := io.Copy(t, pace.Reader(ctx, f)); err != nil {
		return err
	}
	return t.check()
}

// AppendTrailer turns a database file that nobody writes any more into a snapshot. It can be repeated after a crash.
func AppendTrailer(ctx context.Context, path string) (err error) {
	f, err := vfs.OS{}.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	size := info.Size() - info.Size()%sectorBytes // without the trailer of an earlier attempt
	hash := sha256.New()
	if _, err := io.Copy(hash, pace.Reader(ctx, io.NewSectionReader(f, 0, size))); err != nil {
		return err
	}
	if _, err := f.WriteAt(hash.Sum(nil), size); err != nil {
		return err
	}
	return f.Sync()
}

// CheckFormat returns an error unless the start and the size of a file are those of a snapshot.
func CheckFormat(path string) error {
	f, err := vfs.OS{}.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file (mode %s)", path, info.Mode())
	}
	head, err := readHead(f)
	if err != nil {
		return err
	}
	if err := foreign(head); err != nil {
		return err
	}
	if !hasTrailer(info.Size()) {
		if !bytes.Contains(head, []byte{0}) { // every database begins with zeros
			return notDatabaseError("this is text, not a complete snapshot; if it has keys, name it *.yaml or *.json")
		}
		if problem := backend.CheckSize(head, info.Size()); problem != "" {
			return notDatabaseError("this is not a complete snapshot: " + problem + "; copy it again")
		}
		return ErrMissingHash
	}
	return nil
}

// trailerHash receives a snapshot file through Write. It hashes everything except the last 32 bytes, which it keeps in
// tail.
type trailerHash struct {
	hash hash.Hash
	tail []byte
	size int64
}

func newTrailerHash() *trailerHash {
	return &trailerHash{hash: sha256.New(), tail: make([]byte, 0, 2*sha256.Size)}
}

func (t *trailerHash) Write(p []byte) (int, error) {
	t.size += int64(len(p))
	if len(p) >= sha256.Size {
		t.hash.Write(t.tail)
		t.hash.Write(p[:len(p)-sha256.Size])
		t.tail = append(t.tail[:0], p[len(p)-sha256.Size:]...)
		return len(p), nil
	}
	t.tail = append(t.tail, p...)
	if extra := len(t.tail) - sha256.Size; extra > 0 {
		t.hash.Write(t.tail[:extra])
		t.tail = append(t.tail[:0], t.tail[extra:]...)
	}
	return len(p), nil
}

func (t *trailerHash) check() error {
	if !hasTrailer(t.size) {
		return ErrMissingHash
	}
	if got := t.hash.Sum(nil); string(got) != string(t.tail) {
		return &hashMismatch{expected: t.tail, got: got}
	}
	return nil
}
