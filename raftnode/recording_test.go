package raftnode

import (
	"sync"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/tests/models"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func recordedBy(recording *models.Recorder) func(*Config) {
	return func(cfg *Config) { cfg.Observer.Event = func(e Event) { recording.Step(stepOf(e)) } }
}

func stepOf(e Event) models.Step {
	return models.Step{
		Kind: string(e.Kind), Member: e.Node, Index: e.Index, Entries: e.Entries, Message: e.Message, Role: e.Standing.Role, Term: e.Standing.Term,
	}
}

// TestRecordingFitsModel records a cluster through writes, reads, a lost leader, a crash and a transfer of leadership. The model in
// tests/models must allow the same steps. Otherwise its proofs about linearizable reads would not apply to this code.
func TestRecordingFitsModel(t *testing.T) {
	var recording models.Recorder
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, recordedBy(&recording))
		cutOff := uint64(0)
		c.setDrop(func(m *raftpb.Message) bool {
			recording.Sent([]*raftpb.Message{m})
			return cutOff != 0 && (m.GetFrom() == cutOff || m.GetTo() == cutOff)
		})
		readAll := func() {
			for _, id := range c.ids() {
				if id != cutOff {
					c.must(c.members[id].node.LinearizableRead(t.Context()))
				}
			}
		}
		first := c.leader()
		first.mustPut("a")
		readAll()
		c.mu.Lock()
		cutOff = first.id
		c.mu.Unlock()
		var others []uint64
		for _, id := range c.ids() {
			if id != first.id {
				others = append(others, id)
			}
		}
		// These reads begin before a new leader is elected, and are then sent to it. The disks are slow, so the new leader has not
		// committed an entry of its own yet.
		var early sync.WaitGroup
		for _, id := range others {
			c.members[id].bytesPerSecond.Store(2000)
			early.Go(func() { _ = c.members[id].node.LinearizableRead(t.Context()) }) // may time out during the election
		}
		second := c.leader(others...)
		early.Wait()
		for _, id := range others {
			c.members[id].bytesPerSecond.Store(0)
		}
		second.mustPut("b")
		readAll()
		c.mu.Lock()
		cutOff = 0
		c.mu.Unlock()
		c.converge("a", "b")
		c.must(second.node.TransferLeadership(t.Context(), first.id))
		first.mustPut("c")
		readAll()
		c.crash(second.id, 1)
		first.mustPut("d")
		c.start(second.id)
		c.converge("a", "b", "c", "d")
		readAll()
		time.Sleep(time.Second)
		c.setDrop(nil)
	})
	recording.Replay(t, models.ReadIndex, 3)
}

// TestLateVotesFitModel delays the messages of an election with a slow disk, until their sender follows a leader that
// was elected without them.
func TestLateVotesFitModel(t *testing.T) {
	for _, test := range []struct {
		name   string
		late   raftpb.MessageType
		behind uint64 // the number of terms by which the message is behind the leader
	}{
		{"request in the leader's term", raftpb.MsgVote, 0},
		{"request in an earlier term", raftpb.MsgVote, 1},
		{"vote in an earlier term", raftpb.MsgVoteResp, 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			var recording models.Recorder
			virtual.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, recordedBy(&recording))
				record := func(m *raftpb.Message) bool {
					recording.Sent([]*raftpb.Message{m})
					return false
				}
				c.setDrop(record)
				old := c.leader()
				old.mustPut("a")
				c.converge("a")
				slow, winner := c.members[old.id%3+1], c.members[(old.id+1)%3+1]
				term, wasLate := old.node.Term()+1, false
				c.setDrop(func(m *raftpb.Message) bool {
					record(m)
					if m.GetFrom() == slow.id && m.GetType() == test.late && m.GetTerm() == term {
						leader, _, _ := slow.node.leader.get()
						wasLate = leader == winner.id && slow.node.Term() == term+test.behind
					}
					// Without the old leader's vote, the winner needs another term.
					return m.GetType() == raftpb.MsgVoteResp && m.GetTerm() < term+test.behind
				})
				campaign := func(m *member) {
					c.route(&raftpb.Message{
						Type: raftpb.MsgTimeoutNow.Enum(), From: &old.id, To: &m.id, Term: new(m.node.Term()),
					})
					time.Sleep(10 * time.Millisecond) // in virtual time: the campaign begins, but no slow sync ends
				}
				slow.syncTime.Store(int64(500 * time.Millisecond))
				if test.late == raftpb.MsgVote {
					campaign(slow)
				}
				campaign(winner)
				if test.behind > 0 {
					// A candidate ignores MsgTimeoutNow.
					c.must(winner.node.loop.call(func(l *loop) { _ = l.raft.raw.Campaign() }))
				}
				winner.mustPut("b")
				c.converge("a", "b")
				c.setDrop(nil)
				if !wasLate {
					t.Error("the message was not late")
				}
			})
			recording.Replay(t, models.ReadIndex, 3)
		})
	}
}

// TestDroppedLogFitsModel records a cluster while members are away, and catch up from the memory, the files or the state of the leader. The
// model log_dropped in tests/models must allow the same steps.
func TestDroppedLogFitsModel(t *testing.T) {
	for _, test := range []struct {
		name     string
		state    int64
		smaller  string
		transfer bool
	}{
		{"log is smaller than state", 1 << 30, "SMALLER=true", false},
		{"state is smaller than log", 0, "SMALLER=false", true},
	} {
		t.Run(test.name, func(t *testing.T) {
			var recording models.Recorder
			virtual.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, func(cfg *Config) {
					recordedBy(&recording)(cfg)
					cfg.SnapshotEntries, cfg.CatchUpEntries = 4, 2
					cfg.StateBytes = func() int64 { return test.state }
				})
				save := func() {
					for _, id := range c.ids() {
						if m := c.members[id]; m.node != nil {
							m.sm.persist()
							recording.Step(models.Step{Kind: "save", Member: id, Index: m.sm.Durable()})
						}
					}
				}
				fill := func() {
					t.Helper()
					for range 8 {
						req := put("k")
						req.Put.Value = make([]byte, 20<<10) // a file of the log has room for three such values
						if _, err := c.leader().node.Propose(t.Context(), req); err != nil {
							t.Fatal(err)
						}
					}
					time.Sleep(time.Second) // time for the followers to apply the last entry
				}
				// Logs are trimmed on ticks, so give the members time for this.
				trimmed := func() { time.Sleep(3 * time.Second) }
				fill()
				save()
				trimmed()
				away := c.follower()
				c.isolate(away.id)
				fill()
				save()
				trimmed()
				c.setDrop(nil)
				c.converge("k")
				trimmed()

				// The leader determines which entries the absent member needs, and then stops. The next leader must bring this member up to
				// date.
				c.isolate(away.id)
				fill()
				save()
				trimmed()
				old := c.leader()
				c.halt(old.id)
				c.setDrop(nil)
				c.leader()
				c.start(old.id)
				c.converge("k")
				trimmed()

				// All members restart while one of them is cut off. The others have kept the entries that this member lacks. They must also
				// keep them after the restart.
				c.isolate(away.id)
				fill()
				save()
				for _, id := range c.ids() {
					c.halt(id)
				}
				for _, id := range c.ids() {
					c.start(id)
				}
				fill()
				c.setDrop(nil)
				c.converge("k")
				trimmed()
				if transferred := c.count(raftpb.MsgSnap) > 0; transferred != test.transfer {
					t.Errorf("the state was sent: %v, want %v", transferred, test.transfer)
				}
			})
			recording.Replay(t, models.LogDropped, 3, test.smaller)
		})
	}
}
