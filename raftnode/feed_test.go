package raftnode

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// writeSegments writes enough keys to fill n segments of the log, makes them durable on all running members, and returns them.
func (c *cluster) writeSegments(n int) (keys []string) {
	c.t.Helper()
	leader := c.leader()
	for i := range n * 16 {
		keys = append(keys, fmt.Sprint(i))
		req := put(keys[i])
		req.Put.Value = make([]byte, 4<<10)
		if _, err := leader.node.Propose(c.t.Context(), req); err != nil {
			c.t.Fatal(err)
		}
	}
	for _, m := range c.members {
		if m.node != nil {
			m.sm.persist()
		}
	}
	// Logs are trimmed on ticks, so give the members time for this.
	time.Sleep(3 * time.Second)
	return keys
}

func keepsLog(bytes int64) func(*Config) {
	return func(cfg *Config) {
		cfg.SnapshotEntries, cfg.CatchUpEntries = 20, 10
		cfg.StateBytes = func() int64 { return bytes }
	}
}

// A member that is behind drops the entries that it is fed. The feed must continue soon after the member has room again.
func TestFeedToAMemberThatIsBehind(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, keepsLog(1<<30))
		away := c.follower()
		away.mustPut("a")
		c.converge("a")
		c.isolate(away.id)
		keys := c.writeSegments(4)
		c.setDrop(func(m *raftpb.Message) bool { return m.GetTo() == away.id && len(m.Entries) > 0 })
		time.Sleep(2 * time.Second)
		c.setDrop(nil)
		began := time.Now()
		c.converge(keys...)
		if took := time.Since(began); took > feedStall/2 {
			t.Errorf("the member needed %v to catch up", took)
		}
	})
}

// If the leader cannot read the missing entries from its last segment, it sends the state.
func TestFeedFromADamagedLog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, keepsLog(1<<30))
		leader, away := c.leader(), c.follower()
		leader.mustPut("first")
		c.converge("first")
		c.isolate(away.id)
		var keys []string
		for i := range 100 {
			keys = append(keys, fmt.Sprint("key", i))
			leader.mustPut(keys[i])
		}
		c.writeSegments(0) // drops the entries from memory
		const path = "data/wal/0000000000000000-0000000000000000.wal"
		content, err := vfs.ReadFile(leader.disk, path)
		c.must(err)
		f, err := leader.disk.OpenFile(path, os.O_RDWR, 0)
		c.must(err)
		_, err = f.WriteAt([]byte("K"), int64(strings.Index(string(content), "key20")))
		c.must(errors.Join(err, f.Close()))
		c.setDrop(nil)
		c.converge(keys...)
		if n := c.count(raftpb.MsgSnap); n != 1 {
			t.Errorf("the state was sent %d times, want once", n)
		}
	})
}

// A member that was away catches up from the log instead of receiving the state, even if the leader has changed.
func TestLogIsKeptForAnAbsentMember(t *testing.T) {
	for _, test := range []struct {
		name string
		then func(c *cluster, away uint64)
	}{
		{"cut off", func(c *cluster, _ uint64) { c.setDrop(nil) }},
		{"the leader has changed", func(c *cluster, away uint64) {
			old := c.leader()
			c.halt(old.id)
			c.setDrop(nil)
			c.leader()
			c.start(old.id)
		}},
		{"all members have restarted", func(c *cluster, away uint64) {
			for _, id := range c.ids() {
				c.halt(id)
			}
			c.setDrop(nil)
			for _, id := range c.ids() {
				c.start(id)
			}
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, keepsLog(1<<30))
				c.leader().mustPut("first")
				c.converge("first")
				away := c.follower()
				c.isolate(away.id)
				keys := c.writeSegments(5)
				test.then(c, away.id)
				c.converge(keys...)
				c.leader().mustPut("after")
				c.converge("after")
				if n := c.count(raftpb.MsgSnap); n > 0 {
					t.Errorf("the state was sent %d times, want 0", n)
				}
				for _, id := range c.ids() {
					c.members[id].sm.persist()
				}
				c.leader().mustPut(c.writeSegments(1)...)
				c.eventually("segments that are no longer needed are removed", func() bool {
					return c.members[1].segments() <= 3 && c.members[2].segments() <= 3 && c.members[3].segments() <= 3
				})
			})
		})
	}
}

// The log that is kept for other members has a maximum size. A member that lacks more is sent the state.
func TestLogIsKeptWithinItsBound(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const bytes = 4 * 64 << 10
		c := newCluster(t, 3, keepsLog(bytes))
		away := c.follower()
		c.isolate(away.id)
		keys := c.writeSegments(10)
		for _, id := range c.ids() {
			if n := c.members[id].segments(); id != away.id && n > 6 {
				t.Errorf("member %d keeps %d segments, want at most 6", id, n)
			}
		}
		c.setDrop(nil)
		c.converge(keys...)
		if n := c.count(raftpb.MsgSnap); n != 1 {
			t.Errorf("the state was sent %d times, want once", n)
		}
	})
}

// A follower keeps the log for others only if the leader's heartbeats say which part they need. In a heartbeat from this program, an index
// of 0 means the whole log. In a heartbeat from etcd, it has no meaning.
func TestHeartbeatsOfEtcdKeepNoLog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader, follower := c.leader(), c.follower()
		for _, test := range []struct {
			name           string
			index, logTerm *uint64
			want           uint64
		}{
			{"this program, whole log", new(uint64(0)), nil, 0},
			{"this program, a part", new(uint64(7)), nil, 7},
			{"this program, nothing", new(uint64(math.MaxUint64)), nil, math.MaxUint64},
			{"etcd 3.7, which omits unset fields", nil, nil, math.MaxUint64},
			{"etcd 3.5 and 3.6, which write every field", new(uint64(0)), new(uint64(0)), math.MaxUint64},
		} {
			var needed uint64
			c.must(follower.node.loop.call(func(l *loop) {
				l.stepPeer(&raftpb.Message{
					Type: raftpb.MsgHeartbeat.Enum(), From: new(leader.id), To: new(follower.id), Term: new(l.raft.term),
					Commit: new(uint64(0)), Index: test.index, LogTerm: test.logTerm,
				})
				needed = l.trimmer.needed
			}))
			if needed != test.want {
				t.Errorf("%s: keeps the log from %d on, want %d", test.name, needed, test.want)
			}
		}
	})
}

// A follower receives missing entries from the files of the log. If messages with such entries are lost, they are sent again.
func TestFeedThatIsInterrupted(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, keepsLog(1<<30))
		away := c.follower()
		c.isolate(away.id)
		keys := c.writeSegments(5)
		passed := 0
		c.setDrop(func(m *raftpb.Message) bool {
			if m.GetTo() != away.id || m.GetType() != raftpb.MsgApp || len(m.Entries) == 0 {
				return false
			}
			passed++
			return passed%3 == 0
		})
		c.converge(keys...)
		if n := c.count(raftpb.MsgSnap); n > 0 {
			t.Errorf("the state was sent %d times, want 0", n)
		}
	})
}

// The messages that are sent to a follower before it acknowledges them must fit into the queue of the transport.
func TestFollowerThatDoesNotAnswer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.SnapshotEntries, cfg.CatchUpEntries = 1<<40, 1<<40 })
		silent := c.follower()
		c.leader().mustPut("first")
		c.converge("first")
		sent := 0
		c.setDrop(func(m *raftpb.Message) bool {
			if m.GetTo() == silent.id {
				for _, e := range m.Entries {
					sent += len(e.GetData())
				}
			}
			return m.GetFrom() == silent.id && m.GetType() == raftpb.MsgAppResp
		})
		for range 30 {
			req := put("large")
			req.Put.Value = make([]byte, 1<<20)
			if _, err := c.leader().node.Propose(t.Context(), req); err != nil {
				t.Fatal(err)
			}
		}
		if sent > maxInflightBytes+2<<20 {
			t.Errorf("%d bytes were sent to a member that acknowledged none", sent)
		}
		c.setDrop(nil)
		c.converge("large")
	})
}

// If the log has a gap or damaged files, a member that lacks entries is sent the state instead.
func TestLogThatCannotBeRead(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, keepsLog(1<<30))
		c.leader().mustPut("first")
		c.converge("first")
		away := c.follower()
		c.isolate(away.id)
		keys := c.writeSegments(5)
		for _, m := range c.members {
			if m != away {
				for _, name := range m.logFiles()[1:3] {
					f, err := m.disk.OpenFile(name, os.O_RDWR, 0)
					c.must(err)
					_, err = f.WriteAt([]byte("damage"), 20000)
					c.must(errors.Join(err, f.Close()))
				}
			}
		}
		c.setDrop(nil)
		c.converge(keys...)
		if c.count(raftpb.MsgSnap) == 0 {
			t.Error("the state was not sent")
		}
	})
}

// A leader with uncommitted entries is cut off, and later receives the state instead of the entries that were committed in the meantime.
// When it leads again, it must not send the uncommitted entries, which are still in its files, to a member that was away.
func TestUncommittedEntriesAreNotSent(t *testing.T) {
	for _, test := range []struct {
		name                               string
		uncommitted, committed, valueBytes int
	}{
		{"fewer than were committed", 1, 200, 4 << 10},
		{"more than were committed", 40, 20, 60 << 10},
	} {
		t.Run(test.name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := newCluster(t, 5, keepsLog(300<<10))
				old, away := c.leader(), c.follower()
				old.mustPut("first")
				c.converge("first")
				c.halt(away.id)
				old.mustPut("second")
				c.isolate(old.id)
				for range test.uncommitted {
					ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
					if _, err := old.node.Propose(ctx, put("uncommitted")); err == nil {
						t.Error("a put without a majority succeeded")
					}
					cancel()
				}
				others := slices.DeleteFunc(c.ids(), func(id uint64) bool { return id == old.id || id == away.id })
				next := c.leader(others...)
				for range test.committed {
					if _, err := next.node.Propose(t.Context(), putBytes("committed", test.valueBytes)); err != nil {
						t.Fatal(err)
					}
				}
				for _, id := range others {
					c.members[id].sm.persist()
				}
				time.Sleep(3 * time.Second) // until the log is trimmed
				c.setDrop(nil)
				c.converge("committed")
				if c.count(raftpb.MsgSnap) == 0 {
					t.Fatal("the old leader has not received the state")
				}
				c.must(next.node.TransferLeadership(t.Context(), old.id))
				old.mustPut("last")
				old.sm.persist()
				time.Sleep(3 * time.Second)
				c.start(away.id)
				c.converge("last")
				away.sm.mu.Lock()
				defer away.sm.mu.Unlock()
				if _, applied := away.sm.answered["uncommitted"]; applied {
					t.Error("the member that was away has applied an entry that was never committed")
				}
			})
		})
	}
}

func (m *member) logFiles() (paths []string) {
	files, err := m.disk.ReadDir("data/wal")
	m.c.must(err)
	for _, f := range files {
		if strings.HasSuffix(f.Name(), ".wal") {
			paths = append(paths, "data/wal/"+f.Name())
		}
	}
	return paths
}
