package backend

import (
	"os"
	"slices"
	"sync"
)

// namelessFiles lists the files that take disk space although no directory shows them: the copies of snapshots, and
// old files that are being truncated.
type namelessFiles struct {
	mu    sync.Mutex
	files []*os.File
}

// add lists a file until it is closed.
func (n *namelessFiles) add(f *os.File) {
	n.bytes() // forgets the closed ones
	n.mu.Lock()
	defer n.mu.Unlock()
	if !slices.Contains(n.files, f) {
		n.files = append(n.files, f)
	}
}

func (n *namelessFiles) bytes() (sum int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.files = slices.DeleteFunc(n.files, func(f *os.File) bool {
		info, err := f.Stat()
		if err == nil {
			sum += info.Size()
		}
		return err != nil
	})
	return sum
}

// NamelessBytes returns the size of the backend's temporary files that have no name.
func (b *Backend) NamelessBytes() int64 { return b.reaper.nameless.bytes() }
