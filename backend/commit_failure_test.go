package backend

import (
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestCommitsOnAFullDisk checks that a full disk does not make a large database read itself again and again, and that commits continue as
// soon as there is space. If the disk reports free space that this user may not use, the commits must be as rare.
func TestCommitsOnAFullDisk(t *testing.T) {
	for name, reported := range map[string]int64{"no free space": 0, "disk quota": 1 << 40} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				const scan = 3 * time.Second // the time in which bbolt reads the database after a failed commit
				var free, attempts atomic.Int64
				var full atomic.Bool
				free.Store(reported)
				b := open(t, Config{
					FreeBytes: func(string) (int64, error) { return free.Load(), nil },
					commit: func(tx *bolt.Tx) error {
						if !full.Load() {
							return tx.Commit()
						}
						attempts.Add(1)
						time.Sleep(scan)
						must(t, tx.Rollback())
						return fmt.Errorf("file sync error: %s", syscall.ENOSPC) // as bbolt does, without wrapping
					},
				})
				full.Store(true)
				put(b, 2, "two")
				time.Sleep(10 * time.Minute)
				if n := attempts.Load(); n < 2 || n > 11 {
					t.Errorf("%d commits in 10 minutes", n)
				}
				if !errors.Is(b.Err(), syscall.ENOSPC) {
					t.Errorf("error %v, want ENOSPC", b.Err())
				}
				full.Store(false)
				free.Add(1 << 30)
				started := time.Now()
				flush(t, b)
				if took := time.Since(started); took > maxBackoff+scan {
					t.Errorf("the commit succeeded %v after there was space", took)
				}
				closeAndCheck(t, b)
			})
		})
	}
}

// TestCommitAfterAFailure lets one commit fail after a long time. The next one must not wait for long, although the free
// space does not grow any more.
func TestCommitAfterAFailure(t *testing.T) {
	for _, test := range []struct {
		name   string
		err    error
		freed  int64 // space that becomes free during the failed commit
		within time.Duration
	}{
		{"space becomes free during the commit", syscall.ENOSPC, 1 << 30, maxBackoff},
		{"the disk hangs and is then full", syscall.ENOSPC, 0, maxCommitRest + maxBackoff},
		{"the disk hangs", syscall.EIO, 0, maxBackoff},
	} {
		t.Run(test.name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				var free atomic.Int64
				var fail atomic.Bool
				b := open(t, Config{
					FreeBytes: func(string) (int64, error) { return free.Load(), nil },
					commit: func(tx *bolt.Tx) error {
						if !fail.Swap(false) {
							return tx.Commit()
						}
						time.Sleep(time.Hour)
						free.Add(test.freed)
						return errors.Join(test.err, tx.Rollback())
					},
				})
				fail.Store(true)
				put(b, 2, "two")
				started := time.Now()
				must(t, b.Flush(t.Context()))
				if took := time.Since(started) - time.Hour; took > test.within {
					t.Errorf("the next commit succeeded after %v", took)
				}
				closeAndCheck(t, b)
			})
		})
	}
}
