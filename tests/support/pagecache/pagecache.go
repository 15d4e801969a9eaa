// Package pagecache lets the power cuts of a machine.Machine affect all of its files, and audits its syncs.
package pagecache

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/upkeep-kv/upkeep/harness/machine"
	"github.com/upkeep-kv/upkeep/internal/simdisk"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// Cache treats the real files of a member as the page cache of its machine, and keeps in memory what the disk of
// that machine would hold: each file and each directory as it was at its last sync.
//
// It sees only syncs, and not writes, renames or removals. So it does not matter how the member changes a file, and a
// change that the member does not sync never becomes durable. The syncs come from the disk of the machine, from package
// simdisk, and from bbolt (bolt.go). A power cut mixes the two states (cut.go).
type Cache struct {
	off atomic.Bool // the power has failed; written with mu held

	// mu guards the other fields. It is held during each commit of bbolt. The lock of the disk comes first.
	mu     sync.Mutex
	dir    string // the data directory
	detach func() // ends simdisk.Mount; nil unless the directory is mounted
	root   *inode
	inodes []*inode // all files and directories that have been seen, except for root
	cut    powerCut
	audits audits
}

// inode is a file or a directory, regardless of its name.
type inode struct {
	// file stays open, so that it can be read after its removal, and so that no other file gets its number.
	file *os.File
	info fs.FileInfo

	entries map[string]*inode // of a directory, at its last sync
	synced  content           // of a file, at its last sync
	// clean is set if the last sync has left synced outdated to save time. The real file then has the synced content.
	clean bool
	// begun and completed number the syncs. A slow sync must not undo a later one.
	begun, completed int
}

// content is the content of a file. The bytes between the end of data and size are zeros.
type content struct {
	data []byte
	size int64
}

var _ machine.PageCache = (*Cache)(nil)

// New returns a cache for one machine. seeds determines what its power cuts lose. audit, unless it is nil, is called
// whenever a power cut could do harm.
func New(seeds rand.Source, audit func(error)) *Cache {
	return &Cache{cut: powerCut{seeds: seeds}, audits: audits{report: audit}}
}

// IsOff reports whether the power has failed.
func (c *Cache) IsOff() bool { return c.off.Load() }

// Mount begins to follow the syncs in dir. The files that exist count as synced.
func (c *Cache) Mount(dir string) error {
	c.Unmount()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dir, c.detach, c.root = dir, simdisk.Mount(dir, c), &inode{}
	return c.walk(c.root, dir, func(n *inode, _ string, entries map[string]*inode) (err error) {
		if n.entries = entries; entries == nil {
			n.synced, err = n.read()
		}
		return err
	})
}

// Unmount undoes Mount.
func (c *Cache) Unmount() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.detach != nil {
		c.detach()
	}
	for _, n := range c.inodes {
		n.file.Close()
	}
	c.detach, c.root, c.inodes = nil, nil, nil
}

// known returns the inode of a file, or nil if the file has not been seen.
func (c *Cache) known(info fs.FileInfo) *inode {
	for _, n := range slices.Backward(c.inodes) {
		if os.SameFile(n.info, info) {
			return n
		}
	}
	return nil
}

// at returns the inode that has the given path at the moment.
func (c *Cache) at(path string) (*inode, error) {
	if path == c.dir {
		return c.root, nil
	}
	if info, err := os.Stat(path); err != nil {
		return nil, err
	} else if n := c.known(info); n != nil {
		return n, nil
	}
	f, err := vfs.OpenShared(path, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if n := c.known(info); err != nil || n != nil { // the path may have been replaced meanwhile
		return n, errors.Join(err, f.Close())
	}
	n := &inode{file: f, info: info}
	c.inodes = append(c.inodes, n)
	return n, nil
}

// of returns the inode of an open file, or nil if the file has lost its name before it was seen.
func (c *Cache) of(f machine.OpenFile) (*inode, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if n := c.known(info); n != nil {
		return n, nil
	}
	if n, err := c.at(f.Name()); err == nil && os.SameFile(n.info, info) {
		return n, nil
	}
	_, err = c.paths() // finds a file that was renamed
	return c.known(info), err
}

// list returns the current entries of a directory, which are never nil. A directory that does not exist has no entries.
func (c *Cache) list(dir string) (map[string]*inode, error) {
	entries := map[string]*inode{}
	found, err := os.ReadDir(dir)
	for _, e := range found {
		entries[e.Name()], err = c.at(filepath.Join(dir, e.Name()))
		if errors.Is(err, fs.ErrNotExist) {
			return c.list(dir) // the file may have another name by now
		} else if err != nil {
			break
		}
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return entries, err
}

// walk calls visit for n and everything that is in it at the moment. For a file, entries is nil.
func (c *Cache) walk(n *inode, path string, visit func(n *inode, path string, entries map[string]*inode) error) error {
	if !n.isDir() {
		return visit(n, path, nil)
	}
	entries, err := c.list(path)
	if err != nil {
		return err
	}
	err = visit(n, path, entries)
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		err = errors.Join(err, c.walk(entries[name], filepath.Join(path, name), visit))
	}
	return err
}

// paths returns the current path of each inode that has one.
func (c *Cache) paths() (map[*inode]string, error) {
	paths := map[*inode]string{}
	return paths, c.walk(c.root, c.dir, func(n *inode, path string, _ map[string]*inode) error {
		paths[n] = path
		return nil
	})
}

// Sync implements simdisk.Disk.
func (c *Cache) Sync(f *os.File) error {
	complete, err := c.BeginSync(f, machine.WholeFile)
	if err != nil {
		return err
	}
	return complete()
}

// BeginSync begins to sync a file in which only the given bytes have changed since its last sync. What is written
// before the call of complete is not part of this sync.
func (c *Cache) BeginSync(f machine.OpenFile, changed machine.Span) (complete func() error, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, err := c.of(f)
	if n == nil || err != nil {
		return func() error { return nil }, err
	}
	n.begun++
	number := n.begun
	part, err := n.readSpan(changed)
	c.auditTearLocked(n, changed, part)
	return func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if !c.survives(n, nil) {
			return machine.ErrPowerCut
		}
		if number > n.completed {
			n.completed = number
			n.synced.update(changed, part)
			n.clean = n.clean && changed != machine.WholeFile
		}
		return nil
	}, err
}

// SyncDir implements simdisk.Disk. As in testfs.Mem, it also makes a new directory itself durable.
func (c *Cache) SyncDir(name string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	name = filepath.Clean(name)
	n, err := c.at(name)
	if err != nil {
		return err
	}
	if !c.survives(n, nil) {
		return machine.ErrPowerCut
	}
	before := n.entries
	if n.entries, err = c.list(name); err != nil {
		return err
	}
	c.auditReplacedLocked(name, before, n.entries)
	for ; n != c.root; name = filepath.Dir(name) {
		parent, err := c.at(filepath.Dir(name))
		if err != nil {
			return err
		}
		if parent.entries == nil {
			parent.entries = map[string]*inode{}
		}
		if !slices.Contains(slices.Collect(maps.Values(parent.entries)), n) {
			parent.entries[filepath.Base(name)] = n
		}
		n = parent
	}
	return c.forgetRemoved()
}

// forgetRemoved closes the files that no power cut can bring back, if there are many.
func (c *Cache) forgetRemoved() error {
	const many = 48
	if len(c.inodes) < many {
		return nil
	}
	needed, err := c.paths()
	if err != nil {
		return err
	}
	for _, dir := range append([]*inode{c.root}, c.inodes...) {
		for name, n := range dir.entries {
			needed[n] = name
		}
	}
	c.inodes = slices.DeleteFunc(c.inodes, func(n *inode) bool {
		if needed[n] == "" {
			n.file.Close()
		}
		return needed[n] == ""
	})
	return nil
}

func (n *inode) isDir() bool { return n.info == nil || n.info.IsDir() }

// read returns the current content of a file.
func (n *inode) read() (content, error) { return n.readSpan(machine.WholeFile) }

// readSpan returns the current size of a file, and the data from the start of s to at most its end.
func (n *inode) readSpan(s machine.Span) (content, error) {
	info, err := n.file.Stat()
	if err != nil {
		return content{}, err
	}
	// Most of a segment of the log is zeros, and needs no memory.
	buffer := buffers.Get().(*[pieceBytes]byte)
	defer buffers.Put(buffer)
	c := content{size: info.Size()}
	for at, end := s.From, min(s.To, c.size); at < end; at += pieceBytes {
		read, err := n.file.ReadAt(buffer[:min(pieceBytes, end-at)], at)
		if err != nil && !errors.Is(err, io.EOF) {
			return c, err
		}
		if !bytes.Equal(buffer[:read], zeros[:read]) {
			c.data = append(append(c.data, make([]byte, int(at-s.From)-len(c.data))...), buffer[:read]...)
		}
	}
	return c, nil
}

const pieceBytes = 64 << 10

var (
	zeros   [pieceBytes]byte
	buffers = sync.Pool{New: func() any { return new([pieceBytes]byte) }}
)

// update applies a result of readSpan.
func (c *content) update(s machine.Span, part content) {
	c.size = part.size
	c.data = c.data[:min(int64(len(c.data)), c.size)]
	if end := min(s.To, int64(len(c.data))); s.From < end {
		clear(c.data[s.From:end])
	}
	if len(part.data) > 0 {
		c.data = append(c.data, make([]byte, max(0, int(s.From)+len(part.data)-len(c.data)))...)
		copy(c.data[s.From:], part.data)
	}
}
