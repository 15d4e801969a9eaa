package raftnode

import (
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// useSmallDisk opens the WAL again, with segments of 1 MiB for lack of space.
func useSmallDisk(t *testing.T, cfg *Config) {
	t.Helper()
	cfg.WAL.Close()
	small := wal.Options{FreeBytes: func(string) (int64, error) { return 16 << 20, nil }}
	var err error
	if cfg.WAL, cfg.Recovered, err = wal.Open(cfg.StateMachine.(*machine).disk, "data/wal", small); err != nil {
		t.Fatal(err)
	}
}

// The followers need a snapshot record to accept entries, so they try again soon after a failure.
func TestShortFailureOfSnapshotFilesOnSmallDisks(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var full atomic.Bool
		c := newCluster(t, 3, func(cfg *Config) {
			useSmallDisk(t, cfg)
			cfg.SaveSnap = func(uint64, uint64, *raftpb.ConfState) error {
				if full.Swap(false) {
					return syscall.ENOSPC
				}
				return nil
			}
		})
		leader, needed := c.leader(), c.follower()
		c.halt(1 + 2 + 3 - leader.id - needed.id)
		full.Store(true)
		for i := range 2 * unrecordedSegments {
			req, start := put("k"), time.Now()
			req.Put.Value = make([]byte, 1<<20)
			if _, err := leader.node.Propose(t.Context(), req); err != nil || time.Since(start) > 2*time.Second {
				t.Fatalf("write %d took %v: %v", i, time.Since(start), err)
			}
			time.Sleep(200 * time.Millisecond)
			needed.sm.persist()
		}
		if full.Load() {
			t.Error("no snapshot file has failed")
		}
	})
}

// A quiet cluster may take long to reach the last index of a replaced tail. Until then, each append would wait for a
// snapshot record.
func TestReplacedEntriesAreReleased(t *testing.T) {
	var u unrecorded
	add := func(index uint64) { u.add([]*raftpb.Entry{{Index: &index, Data: make([]byte, partBytes)}}) }
	for index := range uint64(100) {
		add(1 + index)
	}
	add(10)
	if u.release(10); u.bytes != 0 {
		t.Errorf("the record covers the whole log, but %d bytes are left", u.bytes)
	}
}
