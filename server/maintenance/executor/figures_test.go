package executor

import (
	"strings"
	"sync"
	"testing"

	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/server/cluster/health"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/tests/support/lone"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The figures tell the leader why it cannot maintain a member: the member does not answer, was never started, or lags.
func TestWhyAMemberIsUnhealthy(t *testing.T) {
	withMember(t, func(t *testing.T, m *lone.Member) {
		const committed = 3 * caughtUpEntries
		started := membership.Member{ID: 2, Name: "m2", ClientURLs: []string{"http://m2:2379"}}
		for want, f := range map[string]*schedulepb.Figures{
			"":              {Applied: committed - caughtUpEntries},
			health.Lags:     {Applied: committed - caughtUpEntries - 1},
			health.NoAnswer: AskFigures(t.Context(), m.Self.Transport, started),

			"was added and has not been started yet": AskFigures(t.Context(), m.Self.Transport,
				membership.Member{ID: 2}),
		} {
			completeFigures(f, started, m.Self.ID, committed)
			if f.Member != 2 || f.Unhealthy != want || f.IsLeader {
				t.Errorf("got %v, want a follower that is unhealthy with %q", f, want)
			}
		}
	})
}

// interruptedFigures returns the figures of a member with history. The first time that they are read, meanwhile runs
// after the sizes have been taken.
func interruptedFigures(t *testing.T, m *lone.Member, meanwhile func()) *memberFigures {
	for range 100 {
		m.Put("k", strings.Repeat("v", 10_000))
	}
	m.Flush()
	me, whileMeasuring := m.Self, func() {}
	me.Space = quota.NewDiskSpace(t.TempDir(), "", func(dir string) (int64, error) {
		whileMeasuring()
		return lone.AmpleDisk(dir)
	}, me.Logger)
	me.Space.Open(me.Backend, me.DiskNeeds, false)
	whileMeasuring = sync.OnceFunc(meanwhile)
	idle := &Executor{View: newView(me), Agent: &maintenance.Agent{}, defrag: &defragmenter{self: me}}
	return &memberFigures{self: me, executor: idle}
}

// With the sizes of its old file, an idle member would be defragmented a second time.
func TestDefragmentationEndsWhileFiguresAreRead(t *testing.T) {
	withMember(t, func(t *testing.T, m *lone.Member) {
		var figures *memberFigures
		figures = interruptedFigures(t, m, func() { figures.executor.defrag.running.Add(-1) })
		figures.executor.defrag.running.Add(1)
		during, _, _ := figures.readDatabase()
		after, _, _ := figures.readDatabase()
		if during.Busy == "" || after.Busy != "" {
			t.Errorf("the member is busy with %q, and then with %q", during.Busy, after.Busy)
		}
	})
}

// With the new compacted revision and the old sizes, a follower would seem to have nothing to gain, and the leader
// would be defragmented before it.
func TestCompactionWhileFiguresAreRead(t *testing.T) {
	withMember(t, func(t *testing.T, m *lone.Member) {
		figures := interruptedFigures(t, m, m.Compact)
		during, _, compacting := figures.readDatabase()
		after, _, compactingAfter := figures.readDatabase()
		if during.InUse <= after.InUse || compactingAfter {
			t.Fatalf("the compaction did not run between the reads: %v, and then %v", during, after)
		}
		if during.CompactRevision != m.Self.Store.Revision() || !compacting {
			t.Errorf("the figures have the compacted revision %d and the earlier sizes, but compacting is %v",
				during.CompactRevision, compacting)
		}
	})
}

// A recovery would fail if it saw the full file from before a compaction, and nothing left to compact.
func TestCompactionAfterFiguresAreRead(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		cfg := config.Default()
		cfg.AutoCompaction = autocompact.Retention{Mode: autocompact.CompactRevision, Revisions: 5}
		m := lone.Start(t, cfg)
		figures := interruptedFigures(t, m, func() {})
		due := func(f *schedulepb.Figures) int64 {
			return maintenance.Input(newView(m.Self), &schedulepb.State{}, []*schedulepb.Figures{f}).Retention.Revision
		}
		before, _, _ := figures.readDatabase()
		m.Compact()
		after, _, _ := figures.readDatabase()
		if want := m.Self.Store.Revision() - 5; due(before) != want || due(after) != 0 {
			t.Errorf("revision %d is due with the earlier figures, and %d with the later ones; want %d and 0",
				due(before), due(after), want)
		}
	})
}
