package main

import (
	"archive/tar"
	"archive/zip"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
)

// archive packs a directory tree into an archive. The top directory of the archive has the name of the
// tree. The format is .zip for Windows and .tar.gz for other systems.
func (r *release) archive(tree string, p platform) error {
	name := filepath.Join(r.out, filepath.Base(tree))
	if p.system == "windows" {
		return pack(name+".zip", filepath.Dir(tree), tree, newZipper)
	}
	return pack(name+".tar.gz", filepath.Dir(tree), tree, newTarrer)
}

// packer is an archive format.
type packer interface {
	// add adds a file or a directory. The parts of its name are separated by slashes. For a directory,
	// content is nil.
	add(name string, info os.FileInfo, content io.Reader) error
	Close() error
}

// pack writes a directory tree to the archive at the path to. The names in the archive are relative to base.
func pack(to, base, tree string, format func(io.Writer) packer) (err error) {
	file, err := os.Create(to)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	archive := format(file)
	// WalkDir visits the files in the order of their names.
	err = filepath.WalkDir(tree, func(path string, d os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name, err := filepath.Rel(base, path)
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		if d.IsDir() {
			return archive.add(filepath.ToSlash(name)+"/", info, nil)
		}
		content, err := os.Open(path)
		if err != nil {
			return err
		}
		defer content.Close()
		return archive.add(filepath.ToSlash(name), info, content)
	})
	return errors.Join(err, archive.Close())
}

type tarrer struct {
	*tar.Writer
	compressed *gzip.Writer
}

func newTarrer(w io.Writer) packer {
	compressed := gzip.NewWriter(w)
	return &tarrer{tar.NewWriter(compressed), compressed}
}

func (t *tarrer) add(name string, info os.FileInfo, content io.Reader) error {
	h := &tar.Header{Name: name, Mode: int64(info.Mode().Perm()), ModTime: info.ModTime(), Uname: "root", Gname: "root", Typeflag: tar.TypeDir}
	if content != nil {
		h.Typeflag, h.Size = tar.TypeReg, info.Size()
	}
	if err := t.WriteHeader(h); err != nil || content == nil {
		return err
	}
	_, err := io.Copy(t, content)
	return err
}

func (t *tarrer) Close() error { return errors.Join(t.Writer.Close(), t.compressed.Close()) }

type zipper struct{ *zip.Writer }

func newZipper(w io.Writer) packer { return &zipper{zip.NewWriter(w)} }

func (z *zipper) add(name string, info os.FileInfo, content io.Reader) error {
	h := &zip.FileHeader{Name: name, Method: zip.Deflate, Modified: info.ModTime().UTC()}
	h.SetMode(info.Mode())
	w, err := z.CreateHeader(h)
	if err != nil || content == nil {
		return err
	}
	_, err = io.Copy(w, content)
	return err
}
