package maintainer

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/pace"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/internal/contract"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestHashOfDefragmentation checks that only an idle member with an unchanged store skips the hash after the swap.
func TestHashOfDefragmentation(t *testing.T) {
	for name, c := range map[string]struct {
		busy      bool
		meanwhile *pb.InternalRaftRequest
	}{
		"idle":       {},
		"busy":       {busy: true},
		"put":        {meanwhile: &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("late")}}},
		"compaction": {meanwhile: &pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: 3}}},
	} {
		test := func(t *testing.T) {
			m := newTestMember(t)
			for range 4 { // so that a hash has several pieces
				m.put(t, "k", strings.Repeat("v", 600_000))
			}
			d := &defragmenter{
				backend: m.state.Backend, store: m.state.Store, pace: pace.New(false), jobs: &Jobs{},
				metrics: m.metrics, logger: zap.NewNop(),
			}
			if c.busy {
				d.pace.Begin()
			}
			var pieces atomic.Int64 // since the last report
			ctx, pending := pace.Observe(t.Context(), func() { pieces.Add(1) }), c.meanwhile
			outcome, err := d.run(ctx, func(phase string, _, _ int64) {
				time.Sleep(time.Second) // an early hash ends meanwhile
				pieces.Store(0)
				if phase == "swap" && pending != nil {
					if _, err := m.Propose(t.Context(), pending); err != nil {
						t.Error(err)
					}
					pending = nil
				}
			})
			if err != nil {
				t.Fatal(err)
			}
			if got, want := pieces.Load() > 0, c.busy || c.meanwhile != nil; got != want {
				t.Errorf("hashed after the swap: got %v, want %v", got, want)
			}
			got := defragmentResponse(outcome)
			want, err := d.store.ReadHashKV(t.Context(), 0)
			if err != nil || got.HashKv != want.Hash || got.HashRevision != want.HashRevision {
				t.Errorf("got %v, but the new file has %+v (%v)", got, want, err)
			}
			if got := maintenance.Parameter(outcome.Details, contract.DetailCompacted); got != "-1" {
				t.Errorf("the compacted revision at the start is %q, want -1", got)
			}
		}
		t.Run(name, func(t *testing.T) { virtual.Test(t, test) })
	}
}
