package raftnode

import (
	"runtime"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
	"weak"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/upkeep-kv/upkeep/tests/support/testfs"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A few large entries cause a snapshot record and are dropped from memory, like many small ones.
func TestLogIsCompactedByBytes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var saved atomic.Int64
		c := newCluster(t, 1, func(cfg *Config) {
			cfg.SnapshotEntries, cfg.CatchUpEntries = 1<<40, 1<<40
			cfg.SaveSnap = func(uint64, uint64, *raftpb.ConfState) error { saved.Add(1); return nil }
		})
		m := c.members[1]
		const valueBytes = 1 << 20
		for range snapshotBytes/valueBytes + 10 {
			req := put("k")
			req.Put.Value = make([]byte, valueBytes)
			if _, err := m.node.Propose(t.Context(), req); err != nil {
				t.Fatal(err)
			}
		}
		m.sm.persist()
		time.Sleep(time.Second)
		if n := saved.Load(); n != 1 {
			t.Errorf("%d snapshot records, want 1", n)
		}
		m.node.store.mu.Lock()
		defer m.node.store.mu.Unlock()
		if held := m.node.store.bytes; held > keepLogBytes+keepLogBytes/4 {
			t.Errorf("%d bytes of the log are in memory, want about %d", held, keepLogBytes)
		}
	})
}

// Entries stay in memory while a member lacks them. Once all members have them, they are dropped.
func TestEntriesThatAllMembersHaveLeaveMemory(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.SnapshotEntries, cfg.CatchUpEntries = 1<<40, 1<<40 })
		leader, away := c.leader(), c.follower()
		c.isolate(away.id)
		const written = 4 * unneededLogBytes
		for range 16 {
			req := put("k")
			req.Put.Value = make([]byte, written/16)
			if _, err := leader.node.Propose(t.Context(), req); err != nil {
				t.Fatal(err)
			}
		}
		settle := func() {
			for range 2 {
				time.Sleep(3 * time.Second)
				for _, id := range c.ids() {
					c.members[id].sm.persist()
				}
			}
		}
		settle()
		for _, id := range c.ids() {
			if held := c.members[id].node.store.size(); id != away.id && held < written {
				t.Errorf("member %d has %d bytes of the log in memory, but the absent member needs %d", id, held, written)
			}
		}
		c.setDrop(nil)
		settle()
		time.Sleep(time.Second)
		for _, id := range c.ids() {
			if held := c.members[id].node.store.size(); held > 2*unneededLogBytes {
				t.Errorf("member %d has %d bytes of the log in memory, want about %d", id, held, unneededLogBytes)
			}
		}
	})
}

// When the disk is full, the node must not try to write the snapshot file at every tick. That would also flood its log output.
func TestFailedSnapshotFileIsRetriedRarely(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var full atomic.Bool
		var tries atomic.Int64
		full.Store(true)
		c := newCluster(t, 1, func(cfg *Config) {
			cfg.SnapshotEntries, cfg.CatchUpEntries = 10, 5
			cfg.SaveSnap = func(uint64, uint64, *raftpb.ConfState) error {
				tries.Add(1)
				if full.Load() {
					return syscall.ENOSPC
				}
				return nil
			}
		})
		m := c.members[1]
		for range 20 {
			m.mustPut("k")
		}
		m.sm.persist()
		time.Sleep(time.Minute)
		if n := tries.Load(); n < 2 || n > 10 {
			t.Errorf("%d attempts in a minute, want 2 to 10", n)
		}
		full.Store(false)
		time.Sleep(time.Minute)
		before := tries.Load()
		time.Sleep(time.Minute)
		if tries.Load() != before {
			t.Error("the snapshot file is still being written after a success")
		}
	})
}

// A member that is killed after it has logged a snapshot must start from that snapshot. So the line may appear only
// when the record is durable.
func TestSnapshotIsLoggedWhenItIsDurable(t *testing.T) {
	for _, syncFails := range []bool{false, true} {
		virtual.Test(t, func(t *testing.T) {
			core, logs := observer.New(zap.InfoLevel)
			c := newCluster(t, 1, func(cfg *Config) {
				cfg.SnapshotEntries, cfg.Logger = 10, zap.New(core)
				disk := useFaultyDisk(t, cfg)
				cfg.SaveSnap = func(uint64, uint64, *raftpb.ConfState) error {
					if syncFails {
						disk.Inject(testfs.Rule{Ops: testfs.OpSync, Match: "*.wal", Err: syscall.EIO})
					}
					return nil
				}
			})
			m := c.members[1]
			for range 10 {
				m.mustPut("k")
			}
			m.sm.persist()
			time.Sleep(time.Minute) // in virtual time; the next tick begins the record
			if logged := logs.FilterMessage("saved snapshot to disk").Len() > 0; logged == syncFails {
				t.Errorf("the sync of the record fails: %t; the snapshot is logged: %t", syncFails, logged)
			}
		})
	}
}

// The entries that a start has read become garbage once all members have them, and at once on a lone member.
func TestRecoveredEntriesAreFreed(t *testing.T) {
	for members, patience := range map[int]time.Duration{1: 0, 3: 5 * time.Second} {
		virtual.Test(t, func(t *testing.T) {
			var first weak.Pointer[raftpb.Entry]
			c := newCluster(t, members, func(cfg *Config) { first = weak.Make(cfg.Recovered.Entries[0]) })
			c.writeSegments(24)
			c.halt(1)
			c.start(1)
			time.Sleep(patience)
			if runtime.GC(); first.Value() != nil {
				t.Errorf("with %d members, the first entry is still in memory", members)
			}
		})
	}
}
