package wal

import "github.com/upkeep-kv/upkeep/internal/vfs"

// File systems record which allocated space has never been written. The first write to such space changes that record. So fdatasync must
// also commit the file system's journal, which may include changes of other files, such as the copy of a defragmentation. To avoid this,
// the log writes zeroes ahead of its records. A sync then waits only for the log's own data. Source: PostgreSQL (wal_init_zero).

// fillBytes is the number of zeroes that the log writes ahead at a time.
const fillBytes = 512 << 10

var fillZeroes [fillBytes]byte

// fillAhead writes more zeroes after the end of the log once the log has used up the previous ones. The next sync makes them durable.
// Errors are ignored: if they persist, the write of a record returns them.
//
// written is the size of the last write. A large one gets no zeroes: they would serve only one more such write, and
// take longer than the commit of the journal that they save.
//
// BenchmarkSync shows the gain.
func (w *WAL) fillAhead(written int) {
	if w.off <= w.filled || w.options.NoSync || w.options.NoFill {
		return
	}
	if written > fillBytes/2 {
		w.filled = w.off
		return
	}
	w.filled = max(w.off, min(w.off+fillBytes, w.full.Load()))
	_ = fill(w.file, w.off, w.filled)
}

// fill writes zeroes to [from, to), which must not be longer than fillBytes.
func fill(f vfs.File, from, to int64) error {
	_, err := f.WriteAt(fillZeroes[:to-from], from)
	return err
}
