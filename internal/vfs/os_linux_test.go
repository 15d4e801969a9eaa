package vfs

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/upkeep-kv/upkeep/internal/reserve"
)

// TestAvailableBytes uses the values reported by file systems that are rarely available on a test machine.
func TestAvailableBytes(t *testing.T) {
	for _, c := range []struct {
		name string
		st   unix.Statfs_t
		want int64
	}{
		{"disk", unix.Statfs_t{Bsize: 4096, Frsize: 4096, Bavail: 1000}, 4096000},
		{"directory of a virtual machine's host", unix.Statfs_t{Bsize: 1 << 20, Frsize: 4096, Bavail: 1000}, 4096000},
		{"without f_frsize", unix.Statfs_t{Bsize: 4096, Bavail: 1000}, 4096000},
		{"without a limit", unix.Statfs_t{Bsize: 4096, Frsize: 4096, Bavail: math.MaxUint64}, reserve.Unknown},
		{"full", unix.Statfs_t{Bsize: 4096, Frsize: 4096, Blocks: 2000}, 0},
		{"without a size", unix.Statfs_t{Bsize: 4096, Frsize: 4096}, reserve.Unknown},
	} {
		if got := availableBytes(&c.st, false); got != c.want {
			t.Errorf("%s: %d bytes, want %d", c.name, got, c.want)
		}
	}
}

func TestRootUsesItsReservedBlocks(t *testing.T) {
	for _, c := range []struct {
		name   string
		st     unix.Statfs_t
		root   bool
		blocks int64
	}{
		{"root", unix.Statfs_t{Type: unix.EXT4_SUPER_MAGIC, Bfree: 5096}, true, 1000},
		{"another user", unix.Statfs_t{Type: unix.EXT4_SUPER_MAGIC, Bfree: 5096}, false, 0},
		{"no reserved blocks", unix.Statfs_t{Type: unix.EXT4_SUPER_MAGIC, Bfree: 1100, Bavail: 100}, true, 100},
		{"full, with bigalloc", unix.Statfs_t{Type: unix.EXT4_SUPER_MAGIC, Blocks: 5 << 20, Bfree: 65536}, true, 0},
		{"another file system", unix.Statfs_t{Type: unix.XFS_SUPER_MAGIC, Bfree: 5096}, true, 0},
	} {
		c.st.Blocks, c.st.Frsize = max(c.st.Blocks, 100_000), 4096
		if got := availableBytes(&c.st, c.root) / 4096; got != c.blocks {
			t.Errorf("%s: %d blocks, want %d", c.name, got, c.blocks)
		}
	}
}

// Each owner of the lock removes the directory at the end, and the next one creates it again. Two processes must never own the lock at the
// same time, although one of them may have opened the directory before it was removed.
func TestLockOfARemovedDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "d")
	var owners atomic.Int32
	var users sync.WaitGroup
	for range 8 {
		users.Go(func() {
			for range 2000 {
				_ = os.Mkdir(dir, 0o700) // fails if another user has created it
				lock, err := LockDir(dir)
				if err != nil {
					continue
				}
				if owners.Add(1) != 1 {
					t.Error("two users own the lock")
				}
				_, err = os.Stat(dir)
				owners.Add(-1)
				if err := errors.Join(err, os.Remove(dir), lock.Close()); err != nil {
					t.Error(err)
				}
			}
		})
	}
	users.Wait()
}
