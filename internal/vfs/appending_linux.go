package vfs

import (
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// AllocatesAhead reports whether a write after the end of f takes more space than it needs. XFS reserves up to the size
// of the file again. It returns this space when the disk is full, but until then does not report it as free.
func AllocatesAhead(f *os.File) bool { return isOnXFS(f) }

func isOnXFS(f *os.File) bool {
	var st unix.Statfs_t
	return unix.Fstatfs(int(f.Fd()), &st) == nil && uint32(st.Type) == unix.XFS_SUPER_MAGIC
}

// Appending returns a writer to f that takes only the space that it needs; see AllocatesAhead. It is for large files.
func Appending(f Writer) Writer {
	file, _ := f.(*os.File)
	if wrapped, ok := f.(osFile); ok {
		file = wrapped.File
	}
	if file == nil || !AllocatesAhead(file) {
		return f
	}
	return exactWriter{file}
}

// exactWriter allocates the space for each write before it, so that the file system does not guess.
type exactWriter struct{ file *os.File }

func (w exactWriter) Write(p []byte) (int, error) {
	if offset, err := w.file.Seek(0, io.SeekCurrent); err == nil {
		w.allocate(offset, len(p))
	}
	return w.file.Write(p)
}

func (w exactWriter) WriteAt(p []byte, offset int64) (int, error) {
	w.allocate(offset, len(p))
	return w.file.WriteAt(p, offset)
}

func (w exactWriter) allocate(offset int64, length int) {
	// If the error matters, the write returns it, too.
	_ = unix.Fallocate(int(w.file.Fd()), unix.FALLOC_FL_KEEP_SIZE, offset, int64(length))
}
