package lineage

import "github.com/upkeep-kv/upkeep/internal/vfs"

// File is the stored Record of a running member. It is safe for concurrent use.
type File struct {
	files vfs.FS
	dir   string
	// current contains the latest record, except while Change writes it. It is not a mutex, because a simulated disk
	// sleeps, and virtual time does not pass while a goroutine waits for a mutex.
	current chan Record
}

// NewFile returns the file in dir, whose next change starts from a record. It writes nothing.
func NewFile(files vfs.FS, dir string, r Record) *File {
	f := &File{files: files, dir: dir, current: make(chan Record, 1)}
	f.current <- r
	return f
}

// Change changes the record, and stores it durably.
func (f *File) Change(change func(*Record)) error {
	record := <-f.current
	defer func() { f.current <- record }()
	change(&record)
	return record.Write(f.files, f.dir)
}
