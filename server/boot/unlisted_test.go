package boot_test

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/member"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The first entries of a new cluster add one founder each. A founder may stop after any of them, and must then be able to start again.
func TestFounderStopsBetweenItsFirstEntries(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		founders := c.Members()
		slices.SortFunc(founders, func(a, b *cluster.Member) int { return cmp.Compare(a.Server().ID(), b.Server().ID()) })
		var ops []backend.Op
		for i, last := range founders[:2] {
			added := member.Member{ID: last.Server().ID(), Name: last.Name, PeerURLs: []string{last.PeerURL()}}
			ops = append(ops, backend.Op{Bucket: schema.Members, Key: added.Key(), Value: added.Value()},
				backend.Op{Bucket: schema.Meta, Key: []byte(schema.MetaConsistentIndex), Value: schema.Uint64(uint64(i + 1))},
				backend.Op{Bucket: schema.Meta, Key: []byte(schema.MetaTerm), Value: schema.Uint64(1)})
			for _, m := range founders {
				m.Stop()
				if err := os.Remove(m.DatabaseFile()); err != nil {
					t.Fatal(err)
				}
				if err := backend.Edit(m.DatabaseFile(), ops); err != nil {
					t.Fatal(err)
				}
				m.Restart()
				c.Put("k", m.Name)
			}
		}
		c.WaitApplied()
		c.CheckHashes()
	})
}

// A new member applies the log of the cluster from its start, so its own addition comes last. If it stops earlier, its database has other members,
// but not itself, and perhaps not the leader either. It must be able to start again, also if it has already cut its log.
func TestNewMemberStopsBeforeItsAddition(t *testing.T) {
	for name, snapshotCount := range map[string]uint64{"whole log": 10000, "cut log": 5} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				var limit atomic.Uint64
				c := cluster.Start(t, cluster.Members(1), cluster.Transport(func(_ *cluster.Member, t raftnode.Transport) raftnode.Transport {
					return withholding{t, &limit}
				}))
				for i := range 20 {
					c.Put(fmt.Sprint(i), "v")
				}
				early := c.Member(0).Status().RaftAppliedIndex
				c.MoveLeader(c.AddMember(false))
				time.Sleep(6 * time.Second) // --strict-reconfig-check requires that peers have been connected for 5 s
				m := c.Prepare()
				m.Reconfigure(func(cfg *config.Config) { cfg.SnapshotCount, cfg.SnapshotCatchUpEntries = snapshotCount, 1 })
				if _, err := c.Member(0).Client().MemberAdd(t.Context(), []string{m.PeerURL()}); err != nil {
					t.Fatal(err)
				}
				limit.Store(early)
				m.Launch()
				time.Sleep(2 * time.Second)
				m.Stop()
				if applied := appliedIndexOf(t, m); applied != early {
					t.Fatalf("the new member has applied %d entries, want %d", applied, early)
				}
				limit.Store(0)
				m.Restart()
				c.WaitApplied()
				c.CheckHashes()
			})
		})
	}
}

// withholding is a transport that does not send the entries after an index, unless this index is 0.
type withholding struct {
	raftnode.Transport
	limit *atomic.Uint64
}

func (w withholding) Send(messages []*raftpb.Message) {
	limit := w.limit.Load()
	for _, m := range messages {
		late := slices.IndexFunc(m.Entries, func(e *raftpb.Entry) bool { return e.GetIndex() > limit })
		if limit > 0 && late >= 0 {
			m = proto.CloneOf(m)
			m.Entries = m.Entries[:late]
		}
		w.Transport.Send([]*raftpb.Message{m})
	}
}

func appliedIndexOf(t *testing.T, m *cluster.Member) uint64 {
	t.Helper()
	file, err := backend.OpenFile(t.Context(), m.DatabaseFile())
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	applied, _ := file.Applied()
	return applied
}
