package testfs

import (
	"io"
	"io/fs"
	"os"
	"sync"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// memFile is an open file.
type memFile struct {
	disk  *Mem
	epoch int
	node  *inode
	name  string
	flag  int

	mu     sync.Mutex
	offset int64
	closed bool
}

var _ vfs.File = (*memFile)(nil)

// usable returns an error if the file was closed or if the disk has crashed. If writes is true, it
// also returns an error if the file was opened only for reading.
func (f *memFile) usable(op string, writes bool) error {
	f.mu.Lock()
	closed := f.closed
	f.mu.Unlock()
	if closed {
		return pathError(op, f.name, fs.ErrClosed)
	}
	f.disk.mu.Lock()
	dead := f.epoch != f.disk.epoch
	f.disk.mu.Unlock()
	if dead {
		return pathError(op, f.name, ErrCrashed)
	}
	if writes && f.flag&(os.O_WRONLY|os.O_RDWR) == 0 {
		return pathError(op, f.name, fs.ErrPermission)
	}
	return nil
}

func (f *memFile) Name() string { return f.name }

func (f *memFile) Read(p []byte) (int, error) {
	if err := f.usable("read", false); err != nil {
		return 0, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	n, err := f.node.readAt(p, f.offset)
	f.offset += int64(n)
	if n > 0 || len(p) == 0 {
		err = nil
	}
	return n, err
}

func (f *memFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.usable("read", false); err != nil {
		return 0, err
	}
	if off < 0 {
		return 0, pathError("read", f.name, fs.ErrInvalid)
	}
	return f.node.readAt(p, off)
}

func (f *memFile) Write(p []byte) (int, error) {
	if err := f.usable("write", true); err != nil {
		return 0, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	at := f.offset
	if f.flag&os.O_APPEND != 0 {
		at = -1
	}
	f.offset = f.node.writeAt(p, at) + int64(len(p))
	return len(p), nil
}

func (f *memFile) WriteAt(p []byte, off int64) (int, error) {
	if err := f.usable("write", true); err != nil {
		return 0, err
	}
	if off < 0 || f.flag&os.O_APPEND != 0 {
		return 0, pathError("write", f.name, fs.ErrInvalid)
	}
	f.node.writeAt(p, off)
	return len(p), nil
}

func (f *memFile) Seek(offset int64, whence int) (int64, error) {
	if err := f.usable("seek", false); err != nil {
		return 0, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	switch whence {
	case io.SeekCurrent:
		offset += f.offset
	case io.SeekEnd:
		offset += f.node.info(f.name).size
	}
	if offset < 0 {
		return 0, pathError("seek", f.name, fs.ErrInvalid)
	}
	f.offset = offset
	return offset, nil
}

func (f *memFile) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return pathError("close", f.name, fs.ErrClosed)
	}
	f.closed = true
	return nil
}

func (f *memFile) Stat() (fs.FileInfo, error) {
	if err := f.usable("stat", false); err != nil {
		return nil, err
	}
	return f.node.info(f.name), nil
}

func (f *memFile) Truncate(size int64) error {
	if err := f.usable("truncate", true); err != nil {
		return err
	}
	if size < 0 {
		return pathError("truncate", f.name, fs.ErrInvalid)
	}
	f.node.truncate(size)
	return nil
}

func (f *memFile) Preallocate(size int64) error {
	if err := f.usable("fallocate", true); err != nil {
		return err
	}
	if f.node.info(f.name).size < size {
		f.node.truncate(size)
	}
	return nil
}

func (f *memFile) Sync() error {
	if err := f.usable("sync", false); err != nil {
		return err
	}
	f.node.sync()
	return nil
}

func (f *memFile) Datasync() error { return f.Sync() }
