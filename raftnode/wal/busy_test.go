package wal

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/support/testfs"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// Busy shows each operation for which the log waits, and nothing once it has ended.
func TestBusyShowsTheOpenOperation(t *testing.T) {
	for name, op := range map[string]testfs.Op{
		"write": testfs.OpWrite, "sync": testfs.OpSync, "next segment": testfs.OpSyncDir, "release": testfs.OpRemove,
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				var hangs atomic.Bool
				disk := testfs.NewFaulty(testfs.NewMem())
				disk.Observe(op, func(string, string) {
					if hangs.Swap(false) {
						time.Sleep(time.Hour)
					}
				})
				w, err := create(disk, testDir, testMetadata, Options{SegmentBytes: 1000})
				must(t, err)
				defer w.Close()
				time.Sleep(time.Hour)
				hangs.Store(true)
				var writing sync.WaitGroup
				writing.Go(func() {
					appendUntil(t, w, 1, 1)
					must(t, w.Release(2))
				})
				time.Sleep(time.Minute)
				if busy := w.Busy(); busy != time.Minute {
					t.Errorf("busy for %v, want a minute", busy)
				}
				writing.Wait()
				time.Sleep(time.Minute)
				if busy := w.Busy(); busy != 0 {
					t.Errorf("busy for %v after the operation", busy)
				}
			})
		})
	}
}
