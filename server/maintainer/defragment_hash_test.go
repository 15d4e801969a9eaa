package maintainer

import (
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/pace"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestHashOfDefragmentation writes during a defragmentation. The revision of the hash shows when the hash has started.
// The new file must reproduce it in any case.
func TestHashOfDefragmentation(t *testing.T) {
	for name, c := range map[string]struct{ busy, compact, wantEarly bool }{
		"idle": {wantEarly: true}, "busy": {busy: true}, "compacted meanwhile": {compact: true},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				m := newTestMember(t)
				m.put(t, "k", "before")
				store := m.state.Store
				before := store.Revision()
				d := &defragmenter{
					backend: m.state.Backend, store: store, pace: pace.New(false), jobs: &Jobs{},
					metrics: m.metrics, logger: zap.NewNop(),
				}
				if c.busy {
					d.pace.Begin()
				}
				outcome, err := d.run(t.Context(), func(string, int64, int64) {
					if store.Revision() > before {
						return
					}
					time.Sleep(time.Second) // an early hash ends meanwhile
					m.put(t, "k", "meanwhile")
					if c.compact {
						compaction := &pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: before + 1}}
						if _, err := m.Propose(t.Context(), compaction); err != nil {
							t.Error(err)
						}
					}
				})
				if err != nil {
					t.Fatal(err)
				}
				got := defragmentResponse(outcome)
				if early := got.HashRevision == before; early != c.wantEarly {
					t.Errorf("the hash has revision %d, and the copy has begun at %d", got.HashRevision, before)
				}
				if want, err := store.ReadHashKV(t.Context(), got.HashRevision); err != nil || want.Hash != got.HashKv {
					t.Errorf("got hash %d, but the new file has %d (%v)", got.HashKv, want.Hash, err)
				}
			})
		})
	}
}
