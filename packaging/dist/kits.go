package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// A kit is one of the packages in packaging/testing, with which tests in a language control a cluster. The kits are written to testing/.

// kitsFor creates the kits that contain the program for a platform. tree is the directory tree of the platform.
func (r *release) kitsFor(tree string, p platform) error {
	program := filepath.Join(tree, p.program("upkeep"))
	if tag, ok := wheelTags[p]; ok {
		if err := r.wheel(tag, program); err != nil {
			return err
		}
	}
	return r.npmProgram(p, program)
}

// kits creates the kits that are the same for all platforms.
func (r *release) kits(platforms []platform) error {
	if err := r.wheel("any", ""); err != nil {
		return err
	}
	if err := r.npmPackage(platforms); err != nil {
		return err
	}
	if err := r.goModule(); err != nil {
		return err
	}
	return r.jars()
}

// contents are the files of an archive, by their names with slashes. The first error is kept in err.
type contents struct {
	files map[string][]byte
	err   error
}

func (c *contents) put(name string, text []byte) {
	if c.files == nil {
		c.files = map[string][]byte{}
	}
	c.files[name] = text
}

func (c *contents) read(path string) []byte {
	text, err := os.ReadFile(path)
	c.err = cmp.Or(c.err, err)
	return text
}

// copy adds the files that match patterns below dir, with a prefix before their names.
func (c *contents) copy(prefix, dir string, patterns ...string) {
	for _, pattern := range patterns {
		names, err := fs.Glob(os.DirFS(dir), pattern)
		if c.err == nil && len(names) == 0 {
			c.err = cmp.Or(err, fmt.Errorf("no file in %s matches %s", dir, pattern))
		}
		for _, name := range names {
			c.put(prefix+name, c.read(filepath.Join(dir, name)))
		}
	}
}

// kitSource returns the directory with the source of a kit.
func (r *release) kitSource(language string) string {
	return filepath.Join(r.root, "packaging", "testing", language)
}

// bundle writes an archive with the given name to testing/. The program is its only executable file.
func (r *release) bundle(name string, format func(io.Writer) packer, c *contents) error {
	if c.err != nil {
		return c.err
	}
	tree := filepath.Join(r.work, "bundle")
	defer os.RemoveAll(tree)
	for name, text := range c.files {
		mode := os.FileMode(0o644)
		if strings.TrimSuffix(path.Base(name), ".exe") == "upkeep" {
			mode = 0o755
		}
		if err := write(filepath.Join(tree, name), text, mode); err != nil {
			return err
		}
	}
	to := filepath.Join(r.out, "testing", name)
	if err := errors.Join(r.dateAll(tree), os.MkdirAll(filepath.Dir(to), 0o755)); err != nil {
		return err
	}
	return pack(to, tree, tree, func(w io.Writer) packer { return filesOnly{format(w)} })
}

// filesOnly is an archive without entries for directories.
type filesOnly struct{ packer }

func (f filesOnly) add(name string, info os.FileInfo, content io.Reader) error {
	if content == nil {
		return nil
	}
	return f.packer.add(name, info, content)
}
