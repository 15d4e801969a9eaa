package upkeeptest

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"
)

const (
	// lockInterval is the interval at which the holder of a lock touches its file, and at which others look at it.
	lockInterval = 200 * time.Millisecond
	// lockExpiry is how long the file may stay unchanged before its holder counts as ended.
	lockExpiry = 10 * time.Second
)

// lock waits until no other process builds into a directory. The lock only saves work. If its file cannot be created,
// or if two processes take over from an ended holder at the same time, they build the same program.
func lock(dir string) (unlock func()) {
	path := filepath.Join(dir, "lock")
	announceWait := sync.OnceFunc(func() {
		announce("waiting for another process that builds upkeep into %s. This can take a few minutes.", dir)
	})
	for {
		file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL, 0o666)
		if err == nil {
			file.Close()
			return hold(path)
		}
		if !errors.Is(err, fs.ErrExist) {
			return func() {}
		}
		if info, err := os.Stat(path); err == nil && time.Since(info.ModTime()).Abs() > lockExpiry {
			return hold(path)
		}
		announceWait()
		time.Sleep(lockInterval)
	}
}

// hold touches the file of a lock until unlock is called.
func hold(path string) (unlock func()) {
	release, released := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(released)
		for {
			_ = os.Chtimes(path, time.Now(), time.Now()) // after an error, the lock expires
			select {
			case <-time.After(lockInterval):
			case <-release:
				_ = os.Remove(path) // likewise
				return
			}
		}
	}()
	return func() {
		close(release)
		<-released
	}
}
