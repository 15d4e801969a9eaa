package backup

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/internal/lazyregexp"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// partPrefix is the prefix of files that are being written. They are not listed.
const partPrefix = ".part-"

// partPattern matches the whole name of such a file. Its group is the name of the object.
var partPattern = lazyregexp.New(`^\.part-[0-9a-f]{12}-(.+)$`)

// directory is a store with a file for each object in one directory. A file is written under a temporary name, synced
// and renamed.
type directory struct {
	fs  vfs.FS
	dir string
}

// NewDirectory returns a store in a directory, which need not exist yet.
func NewDirectory(fs vfs.FS, dir string) Store { return &directory{fs, dir} }

func (d *directory) Location() string { return d.dir }

func (d *directory) path(name string) string { return filepath.Join(d.dir, name) }

func (d *directory) Put(ctx context.Context, name string, expected int64, write func(io.Writer) error) error {
	if err := d.make(); err != nil {
		return err
	}
	var random [6]byte
	rand.Read(random[:])
	part := d.path(partPrefix + hex.EncodeToString(random[:]) + "-" + name)
	return d.explain(vfs.WriteDurably(d.fs, part, d.path(name), func(f io.Writer) error {
		buffered := bufio.NewWriterSize(Cancellable(ctx, f), 256<<10)
		if err := write(buffered); err != nil {
			return err
		}
		return buffered.Flush()
	}))
}

// make creates the directory, and syncs its parent to make it durable.
func (d *directory) make() error {
	if ok, err := vfs.Exists(d.fs, d.dir); ok || err != nil {
		return d.explain(err)
	}
	if err := d.fs.MkdirAll(d.dir, 0o700); err != nil {
		return d.explain(err)
	}
	return vfs.Lenient{FS: d.fs}.SyncDir(filepath.Dir(d.dir))
}

func (d *directory) explain(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("backup repository %s: %w; make it writable for the user that runs this process", d.dir, err)
	case vfs.IsFull(err):
		return fmt.Errorf("backup repository %s: %w; free some space, or keep fewer backups", d.dir, err)
	}
	return fmt.Errorf("backup repository %s: %w", d.dir, err)
}

func (d *directory) Get(_ context.Context, name string) (io.ReadCloser, error) {
	f, err := d.fs.Open(d.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %s in %s", ErrNotExist, name, d.dir)
	}
	if err != nil {
		return nil, d.explain(err)
	}
	return f, nil
}

func (d *directory) Stat(_ context.Context, name string) (ObjectInfo, error) {
	info, err := d.fs.Stat(d.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return ObjectInfo{}, fmt.Errorf("%w: %s in %s", ErrNotExist, name, d.dir)
	}
	if err != nil {
		return ObjectInfo{}, d.explain(err)
	}
	return ObjectInfo{Name: name, Size: info.Size(), Modified: info.ModTime()}, nil
}

func (d *directory) List(ctx context.Context) (objects []ObjectInfo, err error) {
	err = d.walk(func(info ObjectInfo) error {
		if !strings.HasPrefix(info.Name, partPrefix) {
			objects = append(objects, info)
		}
		return context.Cause(ctx)
	})
	return objects, err
}

// walk calls fn for each file in the directory. It skips files that are removed during the walk.
func (d *directory) walk(fn func(ObjectInfo) error) error {
	entries, err := d.fs.ReadDir(d.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return d.explain(err)
	}
	for _, e := range entries {
		if e.IsDir() {
			continue
		}
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return d.explain(err)
		}
		if err := fn(ObjectInfo{Name: e.Name(), Size: info.Size(), Modified: info.ModTime()}); err != nil {
			return err
		}
	}
	return nil
}

func (d *directory) Delete(_ context.Context, name string) error {
	// The file is not shortened first, because a restore or a copy may be reading it.
	if err := d.fs.Remove(d.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return d.explain(err)
	}
	// Sync even if the file did not exist: an earlier call may have removed it without a successful sync.
	if err := d.fs.SyncDir(d.dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return d.explain(err)
	}
	return nil
}

func (d *directory) Sweep(ctx context.Context, before time.Time) error {
	return d.walk(func(info ObjectInfo) error {
		part := partPattern.FindStringSubmatch(info.Name)
		if part == nil || !OwnsName(part[1]) || !info.Modified.Before(before) {
			return nil
		}
		return errors.Join(d.Delete(ctx, info.Name), context.Cause(ctx))
	})
}

// Cancellable returns a writer that writes to w until ctx ends, and then returns errors.
func Cancellable(ctx context.Context, w io.Writer) io.Writer { return &contextWriter{ctx, w} }

type contextWriter struct {
	ctx context.Context
	io.Writer
}

func (w *contextWriter) Write(p []byte) (int, error) {
	if err := context.Cause(w.ctx); err != nil {
		return 0, err
	}
	return w.Writer.Write(p)
}
