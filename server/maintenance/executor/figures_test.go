package executor

import (
	"strings"
	"sync"
	"testing"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/server/cluster/health"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/tests/support/lone"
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

// With the new compacted revision and the old sizes, a follower would seem to have nothing to gain, and the leader
// would be defragmented before it.
func TestCompactionWhileFiguresAreRead(t *testing.T) {
	withMember(t, func(t *testing.T, m *lone.Member) {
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
		whileMeasuring = sync.OnceFunc(m.Compact)
		during, _, compacting := readDatabase(me, newView(me))
		after, _, compactingAfter := readDatabase(me, newView(me))
		if during.InUse <= after.InUse || compactingAfter {
			t.Fatalf("the compaction did not run between the reads: %v, and then %v", during, after)
		}
		if during.CompactRevision != me.Store.Revision() || !compacting {
			t.Errorf("the figures have the compacted revision %d and the earlier sizes, but compacting is %v",
				during.CompactRevision, compacting)
		}
	})
}
