package pagecache

import (
	"errors"
	"hash/fnv"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// pageBytes is the unit in which writes are lost.
const pageBytes = 4096

// powerCut is the next power cut of a Cache, or the current one.
type powerCut struct {
	seeds rand.Source // for the cuts that have no seed of their own

	// These fields are set by CutPowerAt.
	seed   uint64
	at     func(path string) bool
	failed func()

	// left is what the disk holds after the cut, with each directory before its entries. The member may still change
	// the real files until it has stopped, so they are replaced only when the power returns.
	left []leftFile
	err  error // the errors that could not be returned
}

type leftFile struct {
	path string
	mode fs.FileMode
	content
}

// CutPowerAt implements Machine.CutPowerAt.
func (c *Cache) CutPowerAt(seed uint64, at func(path string) bool, failed func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cut.seed, c.cut.at, c.cut.failed = seed, at, failed
}

// survives is called during a sync of n, and reports whether the power lasts until its end. If written is not nil, it
// replaces the current content of n.
func (c *Cache) survives(n *inode, written *content) bool {
	if c.cut.at != nil && !c.off.Load() {
		paths, err := c.paths()
		c.cut.err = errors.Join(c.cut.err, err)
		path, named := paths[n]
		if n.isDir() {
			path += "/"
		}
		if named && c.cut.at(c.relative(path)) {
			c.cut.failed()
			c.fail(map[*inode]*content{n: written})
		}
	}
	return !c.off.Load()
}

func (c *Cache) relative(path string) string {
	if path = filepath.ToSlash(strings.TrimPrefix(path, c.dir)); path == "/" {
		return "./"
	}
	return strings.TrimPrefix(path, "/")
}

// CutPower lets the power fail now, unless it already has.
func (c *Cache) CutPower() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cut.at == nil {
		c.cut.seed = c.cut.seeds.Uint64()
	}
	if !c.off.Load() {
		c.fail(nil)
	}
}

// fail decides what the disk holds after the cut. For the files in written, it does not read the current content.
func (c *Cache) fail(written map[*inode]*content) {
	c.off.Store(true)
	current := map[*inode]map[string]*inode{}
	c.cut.err = errors.Join(c.cut.err, c.walk(c.root, c.dir, func(n *inode, _ string, entries map[string]*inode) error {
		current[n] = entries
		return nil
	}))
	var leave func(n *inode, path string)
	leave = func(n *inode, path string) {
		rng := c.choices(path)
		if n.isDir() {
			c.cut.left = append(c.cut.left, leftFile{path: path, mode: fs.ModeDir | 0o700})
			entries, exists := current[n]
			if !exists || rng.IntN(2) == 0 {
				entries = n.entries
			}
			for _, name := range slices.Sorted(maps.Keys(entries)) {
				leave(entries[name], filepath.Join(path, name))
			}
			return
		}
		now, err := n.read()
		c.cut.err = errors.Join(c.cut.err, err)
		if written[n] != nil {
			now = *written[n]
		}
		if !n.clean {
			now = mix(n.synced, now, rng)
		}
		c.cut.left = append(c.cut.left, leftFile{path, n.info.Mode(), now})
	}
	leave(c.root, c.dir)
}

// temporaryPart matches the random part in the name of a temporary file, and also checksums and IDs.
var temporaryPart = regexp.MustCompile(`[0-9a-f]{5,}`)

// choices returns the random choices for one file. They depend neither on random names, nor on which other files exist.
func (c *Cache) choices(path string) *rand.Rand {
	h := fnv.New64a()
	h.Write([]byte(temporaryPart.ReplaceAllString(c.relative(path), "")))
	return rand.New(rand.NewPCG(c.cut.seed, h.Sum64()))
}

// mix returns what the disk holds of a file: one of the two sizes, and for each page one of the two versions.
func mix(synced, written content, rng *rand.Rand) content {
	left := content{size: []int64{synced.size, written.size}[rng.IntN(2)]}
	left.data = make([]byte, min(left.size, int64(max(len(synced.data), len(written.data)))))
	lost := []float64{0, 0.1, 0.5, 0.9, 1, 1}[rng.IntN(6)]
	// The first two pages of a database refer to all others, so it is most dangerous if only these arrive.
	spared := rng.IntN(2) * 2 * os.Getpagesize()
	for at := 0; at < len(left.data); at += pageBytes {
		page := left.data[at:min(at+pageBytes, len(left.data))]
		copy(page, synced.data[min(at, len(synced.data)):])
		if (rng.Float64() >= lost || at < spared) && int64(at) < written.size {
			page = page[:min(int64(len(page)), written.size-int64(at))]
			clear(page)
			copy(page, written.data[min(at, len(written.data)):])
		}
	}
	return left
}

// PowerOn replaces the real files by those that the cut has left. The member must have stopped.
func (c *Cache) PowerOn() error {
	c.Unmount()
	c.mu.Lock()
	defer c.mu.Unlock()
	err := errors.Join(c.cut.err, os.RemoveAll(c.dir))
	for _, f := range c.cut.left {
		if f.mode.IsDir() {
			err = errors.Join(err, os.Mkdir(f.path, f.mode.Perm()))
		} else {
			err = errors.Join(err, os.WriteFile(f.path, f.data, f.mode.Perm()), os.Truncate(f.path, f.size))
		}
	}
	c.cut = powerCut{seeds: c.cut.seeds}
	c.off.Store(false)
	return err
}
