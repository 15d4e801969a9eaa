package testfs

import (
	"io"
	"io/fs"
	"path/filepath"
	"sync"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// Op is a set of operations that Faulty can make fail.
type Op uint16

// The operations. OpOpen includes the creation of a file.
const (
	OpOpen Op = 1 << iota
	OpRename
	OpRemove
	OpMkdir
	OpReadDir
	OpStat
	OpSyncDir
	OpLock
	OpRead
	OpWrite
	OpTruncate
	OpPreallocate
	OpSync // Sync and Datasync

	// OpAny contains all operations.
	OpAny Op = 1<<iota - 1
)

// Rule selects operations that fail, and determines the error. To simulate a full disk, set Err to
// syscall.ENOSPC.
type Rule struct {
	Ops Op
	// Match is a pattern for filepath.Match. It is compared with the path and with its last
	// element. An empty pattern matches all files.
	Match string
	// Skip is the number of matching operations that succeed before the rule applies.
	Skip int
	// Times is the number of operations that fail. 0 means no limit.
	Times int
	Err   error
	// Short is the number of bytes that reach the file before a write fails. A failing write never
	// writes its last byte.
	Short int
}

// Faulty is a file system that passes all operations to another FS, except for those that must fail
// according to its rules.
type Faulty struct {
	under vfs.FS
	mu    sync.Mutex
	rules []*Rule
	count int

	observed Op
	observer func(verb, path string)
}

// NewFaulty returns a Faulty without rules, which passes all operations to fs.
func NewFaulty(fs vfs.FS) *Faulty { return &Faulty{under: fs} }

var _ vfs.FS = (*Faulty)(nil)

// Inject adds a rule. If several rules match, the first one added applies.
func (f *Faulty) Inject(r Rule) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rules = append(f.rules, &r)
}

// Observe calls fn before each of the given operations, on the goroutine that makes it. verb names the operation, as
// in fs.PathError. Observe must be called before f is used.
func (f *Faulty) Observe(ops Op, fn func(verb, path string)) { f.observed, f.observer = ops, fn }

// Clear removes all rules.
func (f *Faulty) Clear() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rules = nil
}

// Count returns the number of operations so far. A test that makes each operation fail once can run
// its scenario, read Count, and repeat the scenario with Skip set to 0, 1, 2 and so on.
func (f *Faulty) Count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.count
}

func (r *Rule) matches(op Op, path string) bool {
	if r.Ops&op == 0 {
		return false
	}
	if r.Match == "" {
		return true
	}
	whole, _ := filepath.Match(r.Match, path)
	base, _ := filepath.Match(r.Match, filepath.Base(path))
	return whole || base
}

// check returns the rule that makes this operation fail, or nil.
func (f *Faulty) check(op Op, verb, path string) *Rule {
	if op&f.observed != 0 {
		f.observer(verb, path)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.count++
	for i, r := range f.rules {
		if !r.matches(op, path) {
			continue
		}
		if r.Skip > 0 {
			r.Skip--
			continue
		}
		if r.Times > 0 {
			if r.Times--; r.Times == 0 {
				f.rules = append(f.rules[:i:i], f.rules[i+1:]...)
			}
		}
		return r
	}
	return nil
}

func (f *Faulty) fail(op Op, verb, path string) error {
	if r := f.check(op, verb, path); r != nil {
		return pathError(verb, path, r.Err)
	}
	return nil
}

func (f *Faulty) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if err := f.fail(OpOpen, "open", name); err != nil {
		return nil, err
	}
	file, err := f.under.OpenFile(name, flag, perm)
	return f.wrap(file, err)
}

func (f *Faulty) Create(name string) (vfs.File, error) {
	if err := f.fail(OpOpen, "open", name); err != nil {
		return nil, err
	}
	file, err := f.under.Create(name)
	return f.wrap(file, err)
}

func (f *Faulty) Open(name string) (vfs.File, error) {
	if err := f.fail(OpOpen, "open", name); err != nil {
		return nil, err
	}
	file, err := f.under.Open(name)
	return f.wrap(file, err)
}

func (f *Faulty) wrap(file vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &faultyFile{File: file, fs: f}, nil
}

func (f *Faulty) Rename(oldname, newname string) error {
	if err := f.fail(OpRename, "rename", newname); err != nil {
		return err
	}
	return f.under.Rename(oldname, newname)
}

func (f *Faulty) Remove(name string) error {
	if err := f.fail(OpRemove, "remove", name); err != nil {
		return err
	}
	return f.under.Remove(name)
}

func (f *Faulty) RemoveAll(name string) error {
	if err := f.fail(OpRemove, "remove", name); err != nil {
		return err
	}
	return f.under.RemoveAll(name)
}

func (f *Faulty) MkdirAll(name string, perm fs.FileMode) error {
	if err := f.fail(OpMkdir, "mkdir", name); err != nil {
		return err
	}
	return f.under.MkdirAll(name, perm)
}

func (f *Faulty) ReadDir(name string) ([]fs.DirEntry, error) {
	if err := f.fail(OpReadDir, "readdir", name); err != nil {
		return nil, err
	}
	return f.under.ReadDir(name)
}

func (f *Faulty) Stat(name string) (fs.FileInfo, error) {
	if err := f.fail(OpStat, "stat", name); err != nil {
		return nil, err
	}
	return f.under.Stat(name)
}

func (f *Faulty) SyncDir(name string) error {
	if err := f.fail(OpSyncDir, "syncdir", name); err != nil {
		return err
	}
	return f.under.SyncDir(name)
}

func (f *Faulty) Lock(name string) (io.Closer, error) {
	if err := f.fail(OpLock, "lock", name); err != nil {
		return nil, err
	}
	return f.under.Lock(name)
}

// faultyFile applies the rules to the operations of an open file. Its name is the one that the file
// was opened with.
type faultyFile struct {
	vfs.File
	fs *Faulty
}

func (f *faultyFile) Read(p []byte) (int, error) {
	if err := f.fs.fail(OpRead, "read", f.Name()); err != nil {
		return 0, err
	}
	return f.File.Read(p)
}

func (f *faultyFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.fs.fail(OpRead, "read", f.Name()); err != nil {
		return 0, err
	}
	return f.File.ReadAt(p, off)
}

func (f *faultyFile) Write(p []byte) (int, error) {
	return f.write(p, f.File.Write)
}

func (f *faultyFile) WriteAt(p []byte, off int64) (int, error) {
	return f.write(p, func(p []byte) (int, error) { return f.File.WriteAt(p, off) })
}

func (f *faultyFile) write(p []byte, do func([]byte) (int, error)) (int, error) {
	r := f.fs.check(OpWrite, "write", f.Name())
	if r == nil {
		return do(p)
	}
	err := pathError("write", f.Name(), r.Err)
	short := min(r.Short, len(p)-1)
	if short <= 0 {
		return 0, err
	}
	n, werr := do(p[:short])
	if werr != nil {
		err = werr
	}
	return n, err
}

func (f *faultyFile) Stat() (fs.FileInfo, error) {
	if err := f.fs.fail(OpStat, "stat", f.Name()); err != nil {
		return nil, err
	}
	return f.File.Stat()
}

func (f *faultyFile) Truncate(size int64) error {
	if err := f.fs.fail(OpTruncate, "truncate", f.Name()); err != nil {
		return err
	}
	return f.File.Truncate(size)
}

func (f *faultyFile) Preallocate(size int64) error {
	if err := f.fs.fail(OpPreallocate, "fallocate", f.Name()); err != nil {
		return err
	}
	return f.File.Preallocate(size)
}

func (f *faultyFile) Sync() error {
	if err := f.fs.fail(OpSync, "sync", f.Name()); err != nil {
		return err
	}
	return f.File.Sync()
}

func (f *faultyFile) Datasync() error {
	if err := f.fs.fail(OpSync, "fdatasync", f.Name()); err != nil {
		return err
	}
	return f.File.Datasync()
}
