package machine

import (
	"maps"
	"os"
	"sync"
)

// sharedCopy is a copy of a database that shares its blocks, as cp makes one on XFS. It takes no space at first. But
// the original needs a new block for each one that it overwrites, and frees none by a hole or by its deletion.
//
// The disk does not see the writes of bbolt. So it compares a sample of each extent with the file, and counts the whole
// extent once the sample differs. A commit may therefore exceed the disk by the blocks that it overwrites.
type sharedCopy struct {
	path     string
	original os.FileInfo
	size     int64

	mu     sync.Mutex
	shared map[int64]sample // by the offset of the extent
}

const extentBytes = 1 << 20

// sample is the beginning of an extent.
type sample [256]byte

// newSharedCopy returns a copy of the database at path.
func newSharedCopy(path string) (*sharedCopy, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	c := &sharedCopy{path: path, original: info, shared: map[int64]sample{}}
	for end := min(info.Size(), writtenBytes(path)); c.size+extentBytes <= end; c.size += extentBytes {
		var s sample
		if _, err := f.ReadAt(s[:], c.size); err != nil {
			return nil, err
		}
		c.shared[c.size] = s
	}
	return c, nil
}

// ownBytes returns the space that the copy takes besides the original. It is 0 if c is nil.
func (c *sharedCopy) ownBytes() int64 {
	if c == nil {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	f := c.openOriginal()
	if f == nil {
		clear(c.shared) // a later file may get the same inode
		return c.size
	}
	defer f.Close()
	maps.DeleteFunc(c.shared, func(offset int64, was sample) bool {
		var is sample
		_, err := f.ReadAt(is[:], offset)
		return err != nil || is != was
	})
	return c.size - int64(len(c.shared))*extentBytes
}

// openOriginal returns nil if the original has been deleted or replaced.
func (c *sharedCopy) openOriginal() *os.File {
	for _, path := range []string{c.path, c.path + ".given-up"} {
		f, err := os.Open(path)
		if err != nil {
			continue
		}
		if info, err := f.Stat(); err == nil && os.SameFile(info, c.original) {
			return f
		}
		f.Close()
	}
	return nil
}
