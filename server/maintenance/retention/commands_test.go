package retention

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/stall"
	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/support/lone"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// While the log must be plain, new samples cannot be replicated, so the leader keeps them in memory. Retention uses
// both these samples and the replicated ones.
func TestSamplesInPlainLog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		m := lone.Start(t, nil)
		r := Compactor{Self: m.Self}
		const samples = 120 // one per minute; during the second half, the log must be plain
		taken, revisions := make([]time.Time, samples), make([]int64, samples)
		for i := range samples {
			time.Sleep(time.Minute)
			m.PlainLog.Store(i >= samples/2)
			m.Put("k", "v")
			taken[i], revisions[i] = time.Now(), m.Self.Store.Revision()
			if err := r.Sample(t.Context(), taken[i], time.Time{}); err != nil {
				t.Fatal(err)
			}
		}
		for _, expired := range []int{samples/2 - 10, samples/2 + 10} {
			now := taken[expired].Add(time.Hour + time.Second)
			if old, found := r.Expired(now, time.Hour); !found || old.Revision != revisions[expired] {
				t.Errorf("revision %d has expired (%v), want %d", old.Revision, found, revisions[expired])
			}
		}
		if last := m.Self.Timeline.Last(); !last.Equal(taken[samples/2-1]) {
			t.Errorf("the replicated samples end at %v", last)
		}
	})
}

func TestLaggingLeaderDoesNotCompactByAnOldRetention(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		cfg := config.Default()
		cfg.AutoCompaction = autocompact.Retention{Revisions: 1}
		m := lone.Start(t, cfg)
		m.Put("k", "v")
		m.Gates.Close(stall.Applier, time.Second)
		set := &schedulepb.SetPolicy{Policy: &schedulepb.Policy{Retention: new(int64(0))}}
		command := &schedulepb.Command{Action: &schedulepb.Command_SetPolicy{SetPolicy: set}}
		var proposing sync.WaitGroup
		defer proposing.Wait()
		proposing.Go(func() {
			if _, err := m.Self.Log.Propose(t.Context(), &pb.InternalRaftRequest{Maintenance: command}); err != nil {
				t.Error(err)
			}
		})
		time.Sleep(time.Second / 2) // the policy is committed, but not applied
		err := Compactor{Self: m.Self}.Compact(t.Context(), cfg.AutoCompaction, 2, "")
		if rev := m.Self.Store.CompactRevision(); !errors.Is(err, errRetentionChanged) || rev > 0 {
			t.Errorf("revision %d is compacted: %v", rev, err)
		}
	})
}
