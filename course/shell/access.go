package shell

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"mvdan.cc/sh/v3/interp"
)

// mostInputBytes limits each input of a tool, because some never end. The database of a tab is never larger.
const mostInputBytes = 64 << 20

var errTooLarge = fmt.Errorf("this shell reads at most %d MiB from one input", mostInputBytes>>20)

// Path returns the absolute path of a file, or an error if it is not one of the shell's files.
func (c *Call) Path(name string) (string, error) { return c.shell.path(name) }

func (s *Shell) path(name string) (string, error) {
	if name == "" {
		return "", &fs.PathError{Op: "open", Path: `""`, Err: fs.ErrNotExist}
	}
	path := filepath.Clean(name)
	if !filepath.IsAbs(path) {
		path = filepath.Join(s.config.Dir, path)
	}
	if !contains(s.config.Root, path) {
		reason := fmt.Errorf("this shell can use only the files in %s; use a relative path", s.config.Root)
		return "", &fs.PathError{Op: "open", Path: name, Err: reason}
	}
	return path, nil
}

// contains reports whether path is dir, or below it.
func contains(dir, path string) bool {
	relative, err := filepath.Rel(withoutLinks(dir), withoutLinks(path))
	return err == nil && filepath.IsLocal(relative)
}

// withoutLinks follows the symbolic links in the part of a path that exists.
func withoutLinks(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(withoutLinks(parent), filepath.Base(path))
	}
	return path
}

func (s *Shell) open(_ context.Context, name string, flag int, mode os.FileMode) (io.ReadWriteCloser, error) {
	switch name {
	case "/dev/null":
		return device{strings.NewReader("")}, nil
	case "/dev/zero":
		return device{&bounded{from: zeros{}}}, nil
	case "/dev/urandom", "/dev/random":
		return device{&bounded{from: rand.Reader}}, nil
	}
	path, err := s.path(name)
	if err != nil {
		return nil, err
	}
	return os.OpenFile(path, flag, mode)
}

func (s *Shell) stat(ctx context.Context, name string, followLinks bool) (fs.FileInfo, error) {
	path, err := s.path(name)
	if err != nil {
		return nil, err
	}
	return interp.DefaultStatHandler()(ctx, path, followLinks)
}

func (s *Shell) access(ctx context.Context, name string, mode interp.AccessMode) error {
	path, err := s.path(name)
	if err != nil {
		return err
	}
	return interp.DefaultAccessHandler()(ctx, path, mode)
}

// readDir is for patterns. Directories that are not the shell's seem empty, so a key such as /app/* stays as it is.
func (s *Shell) readDir(_ context.Context, name string) ([]fs.DirEntry, error) {
	if path, err := s.path(name); err == nil {
		return os.ReadDir(path)
	}
	return nil, nil
}

// create opens a file for the output of a tool. "-" is the standard output.
func (c *Call) create(ctx context.Context, name string, write func(io.Writer) error) error {
	if name == "-" {
		return write(c.Out)
	}
	file, err := c.shell.open(ctx, name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(write(file), file.Close())
}

// eachInput calls use for each of the files, or for the standard input if there are none.
func (c *Call) eachInput(ctx context.Context, names []string, use func(name string, in io.Reader) error) error {
	if len(names) == 0 {
		names = []string{"-"}
	}
	for _, name := range names {
		in, err := io.NopCloser(c.In), ctx.Err()
		if name == "-" && c.In == nil {
			err = errors.New("there is no input; name a file, or use a pipe")
		} else if name != "-" && err == nil {
			in, err = c.shell.open(ctx, name, os.O_RDONLY, 0)
		}
		if err == nil {
			err = errors.Join(use(name, &bounded{from: in}), in.Close())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *Call) readAll(ctx context.Context, names []string) (string, error) {
	var all strings.Builder
	err := c.eachInput(ctx, names, func(_ string, in io.Reader) error {
		_, err := io.Copy(&all, in)
		return err
	})
	return all.String(), err
}

// device is a file in /dev. It discards what is written to it.
type device struct{ io.Reader }

func (device) Write(p []byte) (int, error) { return len(p), nil }
func (device) Close() error                { return nil }

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// bounded fails after mostInputBytes.
type bounded struct {
	from io.Reader
	read int
}

func (b *bounded) Read(p []byte) (int, error) {
	if b.read > mostInputBytes {
		return 0, errTooLarge
	}
	n, err := b.from.Read(p)
	b.read += n
	return n, err
}
