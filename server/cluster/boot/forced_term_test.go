package boot

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

// A crash has kept an entry of term 3, and lost the hard state after it. The terms of a log must never go back.
func TestForcedChangesHaveTheTermOfTheLastEntry(t *testing.T) {
	disk := testfs.NewMem()
	metadata := &walpb.Metadata{NodeID: new(uint64(1)), ClusterID: new(uint64(1))}
	if err := wal.Bootstrap(disk, "wal", metadata, wal.BootstrapState{}); err != nil {
		t.Fatal(err)
	}
	open := func() *Opened {
		w, recovered, err := wal.Open(disk, "wal", wal.Options{SegmentBytes: 64 << 10})
		if err != nil {
			t.Fatal(err)
		}
		return &Opened{WAL: w, Recovered: recovered}
	}
	old := &raftpb.HardState{Term: new(uint64(2)), Vote: new(uint64(2))}
	entries := []*raftpb.Entry{{Index: new(uint64(1)), Term: new(uint64(3))}}
	o := open()
	if err := errors.Join(o.WAL.Append(old, nil, nil), o.WAL.Append(nil, entries, nil), o.WAL.Close()); err != nil {
		t.Fatal(err)
	}

	o = open()
	removal := membership.Change{Type: raftpb.ConfChangeRemoveNode, Member: membership.Member{ID: 2}, Forced: true}
	added, err := entriesOf([]membership.Change{removal})
	if err := errors.Join(err, o.force(added, entries, 1), o.WAL.Close()); err != nil {
		t.Fatal(err)
	}

	log, err := wal.Load(disk, "wal")
	if err != nil {
		t.Fatal(err)
	}
	if term, hs := log.Entries[1].GetTerm(), log.HardState; term != 3 || hs.GetTerm() != 3 || hs.GetVote() != 0 {
		t.Errorf("the removal has term %d, and the hard state is %v; want term 3 and no vote", term, hs)
	}
}
