// Package simdisk lets a test receive the syncs below a directory, so that it knows what a power failure would leave.
//
// Most code takes a vfs.FS, which a test can replace. bbolt and the code that prepares its files cannot: they need real
// files, and they run in many places that have no configuration. So their syncs look for a Disk by the path of the file.
// In the programs, there never is one.
package simdisk

import (
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
)

// Disk receives syncs instead of the operating system.
type Disk interface {
	Sync(f *os.File) error
	SyncDir(name string) error
}

var (
	disks   sync.Map // directory -> Disk
	mounted atomic.Int64
)

// Mount sends the syncs of dir and of everything in it to d, until unmount is called.
func Mount(dir string, d Disk) (unmount func()) {
	disks.Store(dir, d)
	mounted.Add(1)
	return func() {
		disks.Delete(dir)
		mounted.Add(-1)
	}
}

// Of returns the Disk that holds path, or nil if path is on a real disk.
func Of(path string) Disk {
	if mounted.Load() == 0 {
		return nil
	}
	for last := ""; path != last; last, path = path, filepath.Dir(path) {
		if d, ok := disks.Load(path); ok {
			return d.(Disk)
		}
	}
	return nil
}

// Sync syncs f on its Disk. If f is on a real disk, it calls onRealDisk instead.
func Sync(f *os.File, onRealDisk func(*os.File) error) error {
	if d := Of(f.Name()); d != nil {
		return d.Sync(f)
	}
	return onRealDisk(f)
}
