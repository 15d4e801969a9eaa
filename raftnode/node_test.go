package raftnode

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestSingleMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		start := time.Now()
		c := newCluster(t, 1, nil)
		m := c.members[1]
		m.mustPut("a", "b")
		if took := time.Since(start); took > 200*time.Millisecond {
			t.Errorf("the only voter took %v to elect itself", took)
		}
		if err := m.node.LinearizableRead(t.Context()); err != nil {
			t.Fatal(err)
		}
		if n := len(c.sent); n != 0 {
			t.Errorf("the only member sent messages: %v", c.sent)
		}
		// The state machine has nothing on disk, so everything must be replayed from the log.
		c.crash(1, 1)
		c.start(1)
		if err := m.node.LinearizableRead(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := m.sm.log(); !slices.Equal(got, []string{"a", "b"}) {
			t.Errorf("commands applied after a crash: %v, want [a b]", got)
		}
	})
}

// TestStateAheadOfCommitIndex: the commit index is not synced on its own, so after a power failure it may be behind the state machine.
func TestStateAheadOfCommitIndex(t *testing.T) {
	for seed := range int64(10) {
		virtual.Test(t, func(t *testing.T) {
			c := newCluster(t, 1, nil)
			m := c.members[1]
			m.mustPut("a")
			m.sm.persist()
			c.crash(1, seed)
			c.start(1)
			m.mustPut("b")
			if got := m.sm.log(); !slices.Equal(got, []string{"a", "b"}) {
				t.Errorf("seed %d: applied %v, want [a b]", seed, got)
			}
		})
	}
}

// slowDisk is a disk whose syncs take a fixed time.
type slowDisk struct {
	vfs.FS
	sync time.Duration
}

type slowFile struct {
	vfs.File
	sync time.Duration
}

func (d slowDisk) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := d.FS.OpenFile(name, flag, perm)
	return slowFile{f, d.sync}, err
}

func (f slowFile) Datasync() error {
	time.Sleep(f.sync)
	return f.File.Datasync()
}

// TestCommandsGatherDuringSync: commands that arrive while the leader's disk syncs share one entry. The first command does not wait.
func TestCommandsGatherDuringSync(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) {
			w, rec, err := wal.Open(slowDisk{cfg.StateMachine.(*machine).disk, 10 * time.Millisecond}, "data/wal")
			if err != nil {
				t.Fatal(err)
			}
			cfg.WAL.Close()
			cfg.WAL, cfg.Recovered = w, rec
		})
		m := c.members[1]
		m.mustPut("warm")
		m.sm.entries = nil
		start := time.Now()
		var wg sync.WaitGroup
		for i := range 5 {
			wg.Go(func() { m.mustPut(fmt.Sprint("k", i)) })
			synctest.Wait()
		}
		wg.Wait()
		if want := [][]string{{"k0"}, {"k1", "k2", "k3", "k4"}}; fmt.Sprint(m.sm.entries) != fmt.Sprint(want) {
			t.Errorf("entries %v, want %v", m.sm.entries, want)
		}
		if took := time.Since(start); took != 20*time.Millisecond {
			t.Errorf("the last command took %v, two syncs take 20ms", took)
		}
	})
}

func TestReplication(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.leader().mustPut("a")
		c.follower().mustPut("b", "c")
		c.converge("a", "b", "c")
		old := c.leader()
		c.halt(old.id)
		c.leader().mustPut("d")
		c.start(old.id)
		old.mustPut("e")
		c.converge("a", "b", "c", "d", "e")
	})
}

// TestCrashes crashes members in turn, under load. Their state machines are durable only up to some point.
func TestCrashes(t *testing.T) {
	for seed := range int64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, func(cfg *Config) { cfg.SnapshotEntries, cfg.CatchUpEntries = 10, 5 })
				var acknowledged []string
				for round := range 8 {
					for i := range 12 {
						key := fmt.Sprintf("%d-%d", round, i)
						from := c.members[uint64(i%3)+1]
						if _, err := from.put(key); err == nil {
							acknowledged = append(acknowledged, key)
						}
					}
					id := uint64(round+int(seed))%3 + 1
					if round%2 == 0 {
						c.members[id].sm.persist()
						time.Sleep(time.Second)
					}
					c.crash(id, seed*100+int64(round))
					if round%3 == 0 {
						c.leader().mustPut(fmt.Sprintf("%d-without", round))
					}
					c.start(id)
				}
				if len(acknowledged) < 90 {
					t.Errorf("only %d of 96 puts were acknowledged", len(acknowledged))
				}
				c.converge(acknowledged...)
				for _, m := range c.members {
					log := m.sm.log()
					slices.Sort(log)
					if n := len(slices.Compact(log)); n != len(m.sm.log()) {
						t.Errorf("member %d applied a command twice", m.id)
					}
				}
			})
		})
	}
}

func TestPowerCutOfAll(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.leader().mustPut("a", "b", "c")
		for id := uint64(1); id <= 3; id++ {
			c.crash(id, int64(id))
		}
		for id := uint64(1); id <= 3; id++ {
			c.start(id)
		}
		c.leader().mustPut("d")
		c.converge("a", "b", "c", "d")
	})
}

func TestLaggingFollowerGetsSnapshot(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.SnapshotEntries, cfg.CatchUpEntries = 20, 10 })
		lagging := c.follower()
		c.leader().mustPut("first")
		c.converge("first")
		c.isolate(lagging.id)
		keys := c.writeSegments(4)
		c.setDrop(nil)
		c.converge(keys...)
		if c.count(raftpb.MsgSnap) == 0 {
			t.Error("no snapshot was sent")
		}
		c.leader().mustPut("after")
		c.converge("after")
		// After the state transfer, the member's log starts at the snapshot. The member must be able to restart from it.
		c.crash(lagging.id, 7)
		c.start(lagging.id)
		c.converge("after")
	})
}

func TestSegmentsAreReleased(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var saved []uint64
		var mu sync.Mutex
		c := newCluster(t, 1, func(cfg *Config) {
			cfg.SnapshotEntries, cfg.CatchUpEntries = 50, 10
			cfg.SaveSnap = func(index, term uint64, conf *raftpb.ConfState) error {
				mu.Lock()
				defer mu.Unlock()
				saved = append(saved, index)
				if term == 0 || !slices.Equal(conf.GetVoters(), []uint64{1}) {
					t.Errorf("snapshot at index %d, term %d, with configuration %v", index, term, conf)
				}
				return nil
			}
		})
		m := c.members[1]
		for i := range 300 {
			req := put(fmt.Sprint(i))
			req.Put.Value = make([]byte, 2000)
			if _, err := m.node.Propose(t.Context(), req); err != nil {
				t.Fatal(err)
			}
			if i == 150 {
				time.Sleep(time.Second)
				if n := m.segments(); n < 4 {
					t.Errorf("only %d segments are left, although the state machine has nothing on disk", n)
				}
			}
		}
		m.sm.persist()
		time.Sleep(time.Second)
		if n := m.segments(); n > 2 {
			t.Errorf("%d segments are left, want at most 2", n)
		}
		mu.Lock()
		n := len(saved)
		mu.Unlock()
		if n != 1 {
			t.Errorf("snapshot files were saved at %v, want 1", saved)
		}
		if first, _ := m.node.store.FirstIndex(); first < 280 {
			t.Errorf("the log in memory starts at entry %d, want 280 or later", first)
		}
		c.crash(1, 3)
		c.start(1)
		m.mustPut("x")
		if got := len(m.sm.log()); got != 301 {
			t.Errorf("%d commands are applied after the restart, want 301", got)
		}
	})
}

func TestTransferLeadership(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		from, to := c.leader(), c.follower()
		from.mustPut("a")
		if err := to.node.TransferLeadership(t.Context(), to.id); !errors.Is(err, ErrNotLeader) {
			t.Errorf("requested from a follower: %v", err)
		}
		if err := from.node.TransferLeadership(t.Context(), 99); !errors.Is(err, ErrBadTransferee) {
			t.Errorf("to an unknown member: %v", err)
		}
		changed := to.node.LeaderChanged()
		start := time.Now()
		if err := from.node.TransferLeadership(t.Context(), to.id); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took > 200*time.Millisecond {
			t.Errorf("the transfer took %v", took)
		}
		<-changed
		if !to.node.IsLeader() {
			t.Error("the transferee is not the leader")
		}
		from.mustPut("b")
		// If the transferee does not respond, proposals wait until raft gives up the transfer.
		c.isolate(from.id)
		if err := to.node.TransferLeadership(t.Context(), from.id); !errors.Is(err, ErrTimeoutLeaderTransfer) {
			t.Errorf("to an unreachable member: %v", err)
		}
		to.mustPut("c")
	})
}

func TestStopAnswersAllCalls(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		f := c.follower()
		f.mustPut("a")
		c.isolate(1, 2, 3)
		errs := make(chan error, 2)
		go func() { _, err := f.put("b"); errs <- err }()
		go func() { errs <- f.node.LinearizableRead(t.Context()) }()
		time.Sleep(time.Second)
		node := f.node
		c.halt(f.id)
		for range 2 {
			if err := <-errs; !errors.Is(err, ErrStopped) {
				t.Errorf("waiting call: %v, want ErrStopped", err)
			}
		}
		if _, err := node.Propose(t.Context(), put("c")); !errors.Is(err, ErrStopped) {
			t.Errorf("propose after stop: %v", err)
		}
		if err := node.LinearizableRead(t.Context()); !errors.Is(err, ErrStopped) {
			t.Errorf("read after stop: %v", err)
		}
		if st := node.Status(); st.ID != f.id || st.Applied == 0 {
			t.Errorf("status after stop: %+v", st)
		}
	})
}

func TestAdmission(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) { cfg.MaxRequestBytes = 1000; cfg.Coalesce = false })
		m := c.members[1]
		big := put("big")
		big.Put.Value = make([]byte, 1000)
		if _, err := m.node.Propose(t.Context(), big); !errors.Is(err, ErrRequestTooLarge) {
			t.Errorf("put of a large value: %v", err)
		}
		m.mustPut("a")
		release := m.sm.setHold()
		ctx, cancel := context.WithCancel(t.Context())
		for i := range maxUnapplied + 10 {
			go m.node.Propose(ctx, put(fmt.Sprint(i)))
		}
		time.Sleep(time.Second)
		// The command usually fails because there is no room for it. It may also be admitted, and then wait in the queue until its
		// deadline.
		if _, err := m.put("too many"); !errors.Is(err, ErrTooManyRequests) && !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("put on an overloaded member: %v", err)
		}
		release()
		time.Sleep(time.Second)
		m.mustPut("again")
		cancel()
		if slices.Contains(m.sm.log(), "too many") {
			t.Error("a refused command was applied")
		}
		if n := m.node.admission.small.admitted.Load() + m.node.admission.large.admitted.Load(); n != 0 {
			t.Errorf("%d bytes are still reserved", n)
		}
	})
}

// useFaultyDisk reopens the log in cfg on a disk into which a test can inject faults, and returns that disk.
func useFaultyDisk(t *testing.T, cfg *Config) *testfs.Faulty {
	t.Helper()
	cfg.WAL.Close()
	disk := testfs.NewFaulty(cfg.StateMachine.(*machine).disk)
	var err error
	if cfg.WAL, cfg.Recovered, err = wal.Open(disk, "data/wal"); err != nil {
		t.Fatal(err)
	}
	return disk
}

// TestDiskErrorStopsNode: a member that cannot write its log stops with the disk's error, and acknowledges nothing more.
func TestDiskErrorStopsNode(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var disk *testfs.Faulty
		c := newCluster(t, 1, func(cfg *Config) { disk = useFaultyDisk(t, cfg) })
		m := c.members[1]
		m.mustPut("a")
		disk.Inject(testfs.Rule{Ops: testfs.OpSync, Match: "*.wal", Err: syscall.EIO})
		if _, err := m.put("b"); !errors.Is(err, ErrStopped) {
			t.Errorf("put after a disk error: %v", err)
		}
		<-m.node.Done()
		if err := m.node.Err(); !errors.Is(err, syscall.EIO) {
			t.Errorf("the node stopped with %v, want EIO", err)
		}
		if slices.Contains(m.sm.log(), "b") {
			t.Error("b was applied, although it was never durable")
		}
	})
}

func TestUnwantedSnapshotIsRefused(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.leader().mustPut("a")
		f := c.follower()
		snap, err := c.leader().sm.Snapshot(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		c.converge("a")
		m := &raftpb.Message{
			Type: raftpb.MsgSnap.Enum(), From: new(c.leader().id), To: new(f.id), Term: new(f.node.Term()),
			Snapshot: &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
				Index: new(snap.Index), Term: new(snap.Term), ConfState: snap.ConfState,
			}},
		}
		if err := f.node.InstallSnapshot(m, "data/none"); !errors.Is(err, ErrSnapshotIgnored) {
			t.Errorf("snapshot that the member does not need: %v", err)
		}
		if err := f.node.Step(t.Context(), m); err == nil {
			t.Error("a snapshot without a file was accepted")
		}
		m.To = new(uint64(9))
		if err := f.node.InstallSnapshot(m, "data/none"); err == nil || errors.Is(err, ErrSnapshotIgnored) {
			t.Errorf("a snapshot for another member: %v", err)
		}
	})
}
