package snapshot

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestErrorsNameTheFileFormat checks that errors name the format of files that users mistake for a snapshot, for each
// operation.
func TestErrorsNameTheFileFormat(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	whole, err := os.ReadFile(historyFixture(t).snapshot())
	must(t, err)
	packed := func(pack func(io.Writer) (io.Writer, io.Closer)) []byte {
		var b bytes.Buffer
		w, end := pack(&b)
		if _, err := w.Write(whole); err != nil {
			t.Fatal(err)
		}
		must(t, end.Close())
		return b.Bytes()
	}
	zipped := packed(func(b io.Writer) (io.Writer, io.Closer) {
		z := zip.NewWriter(b)
		w, _ := z.Create("backup.db")
		return w, z
	})
	archive := packed(func(b io.Writer) (io.Writer, io.Closer) {
		a := tar.NewWriter(b)
		_ = a.WriteHeader(&tar.Header{Name: "backup.db", Size: int64(len(whole)), Mode: 0o600})
		return a, a
	})
	gzipped := func(of []byte) []byte {
		var b bytes.Buffer
		z := gzip.NewWriter(&b)
		_, _ = z.Write(of)
		_ = z.Close()
		return b.Bytes()
	}
	for name, c := range map[string]struct {
		data []byte
		want string
	}{
		"zip":            {zipped, "this is a zip archive; unpack it first"},
		"tar":            {archive, "this is a tar archive; unpack it first"},
		"tar in gzip":    {gzipped(archive), "this is a tar archive; unpack it first"},
		"xz":             {[]byte("\xfd7zXZ\x00 and so on"), "this is an xz file"},
		"page of login":  {[]byte("\n<!DOCTYPE html><title>Log in"), "this is an HTML or XML file"},
		"empty":          {nil, "this is an empty file; copy it again"},
		"text":           {[]byte("greeting: hello"), "this is text, not a complete snapshot; if it has keys, name it"},
		"other bytes":    {[]byte("\x00hello"), "not a complete snapshot: neither meta page is valid"},
		"cut off":        {whole[:len(whole)/2], "it was cut off; copy it again"},
		"cut at a page":  {whole[:len(whole)/2&^4095], "it was cut off; copy it again"},
		"without a hash": {whole[:len(whole)-32], ErrMissingHash.Error()},
		"gzip":           {gzipped(whole), ""},
		"whole":          {whole, ""},
	} {
		path := filepath.Join(t.TempDir(), "backup")
		must(t, os.WriteFile(path, c.data, 0o600))
		plain, remove, err := Unpack(t.Context(), path)
		if err == nil {
			err = errors.Join(Verify(t.Context(), plain), remove())
		}
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
	if left, _ := os.ReadDir(os.TempDir()); len(left) > 0 {
		t.Errorf("files remain: %v", left)
	}
}
