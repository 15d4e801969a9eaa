package testfs

import (
	"errors"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// ErrCrashed is returned by every operation on a file that was open when its Mem disk crashed.
var ErrCrashed = errors.New("testfs: disk crashed while the file was open")

// Mem is a disk in memory that can crash. The zero value is not usable; see NewMem.
//
// Invariants:
//   - The parent of every path in dirs and files is in dirs.
//   - durable is the tree that remains after a crash if all unsynced changes are lost.
//   - dirOps contains the directory changes that are not in durable yet, in order. Applying all of
//     them to durable produces the current tree.
type Mem struct {
	mu      sync.Mutex
	dirs    map[string]bool
	files   map[string]*inode
	durable tree
	dirOps  []dirOp
	locks   map[string]bool
	// epoch increases with every crash. Handles of an earlier epoch are invalid.
	epoch int
}

// tree is a set of directories and files, by path.
type tree struct {
	dirs  map[string]bool
	files map[string]*inode
}

func (t tree) clone() tree { return tree{maps.Clone(t.dirs), maps.Clone(t.files)} }

// dirOp is a change of a directory entry. If node is set, it creates or replaces a file. If dir is
// set, it creates a directory. Otherwise it removes the entry. Operations of the same group, such
// as the two halves of a rename, reach the disk together.
type dirOp struct {
	path  string
	node  *inode
	dir   bool
	group int
}

func (t tree) apply(op dirOp) {
	switch {
	case op.dir:
		t.dirs[op.path] = true
	case op.node != nil:
		t.files[op.path] = op.node
	default:
		delete(t.files, op.path)
		delete(t.dirs, op.path)
	}
}

// NewMem returns an empty disk with the directories "/" and ".".
func NewMem() *Mem {
	roots := map[string]bool{"/": true, ".": true}
	return &Mem{
		dirs: roots, files: map[string]*inode{}, locks: map[string]bool{},
		durable: tree{maps.Clone(roots), map[string]*inode{}},
	}
}

var _ vfs.FS = (*Mem)(nil)

func pathError(op, name string, err error) error {
	return &fs.PathError{Op: op, Path: name, Err: err}
}

func (m *Mem) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	name = filepath.Clean(name)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.dirs[name] {
		return nil, pathError("open", name, fs.ErrInvalid)
	}
	node := m.files[name]
	switch {
	case node == nil && flag&os.O_CREATE == 0:
		return nil, pathError("open", name, fs.ErrNotExist)
	case node == nil && !m.dirs[filepath.Dir(name)]:
		return nil, pathError("open", name, fs.ErrNotExist)
	case node != nil && flag&os.O_CREATE != 0 && flag&os.O_EXCL != 0:
		return nil, pathError("open", name, fs.ErrExist)
	case node == nil:
		node = newInode(perm, sparse{chunks: map[int64]*chunk{}})
		m.files[name] = node
		m.recordLocked(dirOp{path: name, node: node})
	}
	if flag&os.O_TRUNC != 0 {
		node.truncate(0)
	}
	return &memFile{disk: m, epoch: m.epoch, node: node, name: name, flag: flag}, nil
}

func (m *Mem) Create(name string) (vfs.File, error) {
	return m.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
}

func (m *Mem) Open(name string) (vfs.File, error) { return m.OpenFile(name, os.O_RDONLY, 0) }

// recordLocked records directory changes that belong together. A crash keeps either all of them or
// none.
func (m *Mem) recordLocked(ops ...dirOp) {
	group := 1
	if n := len(m.dirOps); n > 0 {
		group = m.dirOps[n-1].group + 1
	}
	for _, op := range ops {
		op.group = group
		m.dirOps = append(m.dirOps, op)
	}
}

func (m *Mem) Rename(oldname, newname string) error {
	oldname, newname = filepath.Clean(oldname), filepath.Clean(newname)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.dirs[oldname] {
		return m.renameDirLocked(oldname, newname)
	}
	node := m.files[oldname]
	if node == nil || !m.dirs[filepath.Dir(newname)] {
		return pathError("rename", oldname, fs.ErrNotExist)
	}
	if m.dirs[newname] {
		return pathError("rename", newname, fs.ErrExist)
	}
	if oldname == newname {
		return nil
	}
	delete(m.files, oldname)
	m.files[newname] = node
	m.recordLocked(dirOp{path: newname, node: node}, dirOp{path: oldname})
	return nil
}

func (m *Mem) renameDirLocked(oldname, newname string) error {
	if m.files[newname] != nil || m.dirs[newname] && len(m.childrenLocked(newname)) > 0 {
		return pathError("rename", newname, fs.ErrExist)
	}
	if !m.dirs[filepath.Dir(newname)] {
		return pathError("rename", newname, fs.ErrNotExist)
	}
	under := oldname + string(filepath.Separator)
	ops := []dirOp{{path: newname, dir: true}, {path: oldname}}
	for _, d := range slices.Sorted(maps.Keys(m.dirs)) {
		if strings.HasPrefix(d, under) {
			ops = append(ops, dirOp{path: newname + d[len(oldname):], dir: true}, dirOp{path: d})
		}
	}
	for _, f := range slices.Sorted(maps.Keys(m.files)) {
		if strings.HasPrefix(f, under) {
			ops = append(ops, dirOp{path: newname + f[len(oldname):], node: m.files[f]}, dirOp{path: f})
		}
	}
	for _, op := range ops {
		tree{m.dirs, m.files}.apply(op)
	}
	m.recordLocked(ops...)
	return nil
}

func (m *Mem) Remove(name string) error {
	name = filepath.Clean(name)
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.removeLocked(name)
}

func (m *Mem) removeLocked(name string) error {
	if m.files[name] == nil && !m.dirs[name] {
		return pathError("remove", name, fs.ErrNotExist)
	}
	if m.dirs[name] && len(m.childrenLocked(name)) > 0 {
		return pathError("remove", name, fs.ErrExist)
	}
	delete(m.files, name)
	delete(m.dirs, name)
	m.recordLocked(dirOp{path: name})
	return nil
}

func (m *Mem) RemoveAll(name string) error {
	name = filepath.Clean(name)
	m.mu.Lock()
	defer m.mu.Unlock()
	var paths []string
	under := name + string(filepath.Separator)
	for p := range m.files {
		if p == name || strings.HasPrefix(p, under) {
			paths = append(paths, p)
		}
	}
	for p := range m.dirs {
		if p == name || strings.HasPrefix(p, under) {
			paths = append(paths, p)
		}
	}
	slices.Sort(paths)
	for _, p := range slices.Backward(paths) { // children before parents
		if err := m.removeLocked(p); err != nil {
			return err
		}
	}
	return nil
}

func (m *Mem) MkdirAll(name string, _ fs.FileMode) error {
	name = filepath.Clean(name)
	m.mu.Lock()
	defer m.mu.Unlock()
	var missing []string
	for p := name; !m.dirs[p]; p = filepath.Dir(p) {
		if m.files[p] != nil {
			return pathError("mkdir", p, fs.ErrExist)
		}
		missing = append(missing, p)
	}
	for _, p := range slices.Backward(missing) {
		m.dirs[p] = true
		m.recordLocked(dirOp{path: p, dir: true})
	}
	return nil
}

func (m *Mem) childrenLocked(dir string) []fs.DirEntry {
	var entries []fs.DirEntry
	for p := range m.dirs {
		if p != dir && filepath.Dir(p) == dir {
			entries = append(entries, fs.FileInfoToDirEntry(memInfo{name: filepath.Base(p), mode: fs.ModeDir | 0o700}))
		}
	}
	for p, node := range m.files {
		if filepath.Dir(p) == dir {
			entries = append(entries, fs.FileInfoToDirEntry(node.info(p)))
		}
	}
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	return entries
}

func (m *Mem) ReadDir(name string) ([]fs.DirEntry, error) {
	name = filepath.Clean(name)
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.dirs[name] {
		return nil, pathError("readdir", name, fs.ErrNotExist)
	}
	return m.childrenLocked(name), nil
}

func (m *Mem) Stat(name string) (fs.FileInfo, error) {
	name = filepath.Clean(name)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.dirs[name] {
		return memInfo{name: filepath.Base(name), mode: fs.ModeDir | 0o700}, nil
	}
	if node := m.files[name]; node != nil {
		return node.info(name), nil
	}
	return nil, pathError("stat", name, fs.ErrNotExist)
}

// SyncDir makes the entries of one directory durable, and the directory itself. A rename between
// two directories therefore needs a SyncDir for each.
func (m *Mem) SyncDir(name string) error {
	name = filepath.Clean(name)
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.dirs[name] {
		return pathError("syncdir", name, fs.ErrNotExist)
	}
	m.dirOps = slices.DeleteFunc(m.dirOps, func(op dirOp) bool {
		synced := filepath.Dir(op.path) == name || op.dir && op.path == name
		if synced {
			m.durable.apply(op)
		}
		return synced
	})
	return nil
}

type memLock struct {
	m     *Mem
	epoch int
	name  string
	once  sync.Once
}

func (l *memLock) Close() error {
	l.once.Do(func() {
		l.m.mu.Lock()
		defer l.m.mu.Unlock()
		if l.epoch == l.m.epoch {
			delete(l.m.locks, l.name)
		}
	})
	return nil
}

func (m *Mem) Lock(name string) (io.Closer, error) {
	f, err := m.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	name = filepath.Clean(name)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.locks[name] {
		return nil, pathError("lock", name, vfs.ErrLocked)
	}
	m.locks[name] = true
	return &memLock{m: m, epoch: m.epoch, name: name}, nil
}

// Crash simulates a power failure. All open files and locks become invalid, and the disk has the
// content that CrashClone(seed) would return.
func (m *Mem) Crash(seed int64) {
	after := m.CrashClone(seed)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.dirs, m.files, m.durable, m.dirOps = after.dirs, after.files, after.durable, nil
	m.locks = map[string]bool{}
	m.epoch++
}

// Clone returns an independent copy of the disk, in which the same changes are not yet durable. It has no open files
// and no locks.
func (m *Mem) Clone() *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := &Mem{
		dirs: maps.Clone(m.dirs), files: maps.Clone(m.files), durable: m.durable.clone(), dirOps: slices.Clone(m.dirOps),
		locks: map[string]bool{},
	}
	copies := map[*inode]*inode{}
	copyOf := func(node *inode) *inode {
		if node != nil && copies[node] == nil {
			copies[node] = node.clone()
		}
		return copies[node]
	}
	for _, files := range []map[string]*inode{c.files, c.durable.files} {
		for p, node := range files {
			files[p] = copyOf(node)
		}
	}
	for i, op := range c.dirOps {
		c.dirOps[i].node = copyOf(op.node)
	}
	return c
}

// The seeds of CrashClone that are not random.
const loseAll, loseNothing = 0, -1

// CrashClone returns a new disk with the content that would remain if the power failed now. Everything on it is
// durable. The original disk is not affected.
//
// With seed 0, all unsynced changes are lost, and with seed -1 none. Any other seed determines which of them survive,
// and always selects the same ones:
//
//   - Each directory keeps its changes up to some point, and loses all later ones. This point is a different one for
//     each directory. A rename is atomic, and counts as a change of the target directory.
//   - Each file keeps its writes up to some point, and loses all later ones. Or it loses any of the written sectors of
//     512 bytes, regardless of their order.
//   - A file may have its new length without the new data, which then reads as zeros, or the new data without the new
//     length.
func (m *Mem) CrashClone(seed int64) *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	rng := rand.New(rand.NewPCG(uint64(seed), 0))
	left := m.treeAfterCrashLocked(seed, rng)
	after := &Mem{dirs: left.dirs, files: map[string]*inode{}, locks: map[string]bool{}}
	maps.DeleteFunc(after.dirs, func(p string, _ bool) bool { return !after.hasParents(p) })
	for _, p := range slices.Sorted(maps.Keys(left.files)) {
		if after.hasParents(p) {
			after.files[p] = left.files[p].afterCrash(seed, rng)
		}
	}
	after.durable = tree{after.dirs, after.files}.clone()
	return after
}

// treeAfterCrashLocked returns the durable tree with the directory changes that survive a crash.
func (m *Mem) treeAfterCrashLocked(seed int64, rng *rand.Rand) tree {
	owner := map[int]string{}    // the directory that each group changes
	groups := map[string][]int{} // the groups of each directory, in order
	for _, op := range m.dirOps {
		if dir := filepath.Dir(op.path); owner[op.group] == "" {
			owner[op.group], groups[dir] = dir, append(groups[dir], op.group)
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(groups)) {
		switch {
		case seed == loseAll:
			groups[dir] = nil
		case seed != loseNothing:
			groups[dir] = groups[dir][:rng.IntN(len(groups[dir])+1)]
		}
	}
	left := m.durable.clone()
	for _, op := range m.dirOps {
		if slices.Contains(groups[owner[op.group]], op.group) {
			left.apply(op)
		}
	}
	return left
}

// hasParents reports whether all directories above p survived the crash. Otherwise, p is
// unreachable.
func (m *Mem) hasParents(p string) bool {
	for d := filepath.Dir(p); ; d = filepath.Dir(d) {
		if !m.dirs[d] {
			return false
		}
		if d == filepath.Dir(d) {
			return true
		}
	}
}

// memInfo implements fs.FileInfo.
type memInfo struct {
	name string
	size int64
	mode fs.FileMode
}

func (i memInfo) Name() string       { return i.name }
func (i memInfo) Size() int64        { return i.size }
func (i memInfo) Mode() fs.FileMode  { return i.mode }
func (i memInfo) ModTime() time.Time { return time.Time{} }
func (i memInfo) IsDir() bool        { return i.mode.IsDir() }
func (i memInfo) Sys() any           { return nil }
