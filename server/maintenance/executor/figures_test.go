package executor

import (
	"errors"
	"strings"
	"testing"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/api/rpc"
	"github.com/upkeep-kv/upkeep/server/maintenance"
)

// interrupted is a node that does something else when it is asked for its status.
type interrupted struct {
	*testMember
	meanwhile func()
}

func (n interrupted) Status() raftnode.Status {
	n.meanwhile()
	return n.testMember.Status()
}

// With the new compacted revision and the old sizes, a follower would seem to have nothing to gain, and the leader
// would be defragmented before it.
func TestCompactionWhileFiguresAreRead(t *testing.T) {
	m := newTestMember(t)
	for range 100 {
		m.put(t, "k", strings.Repeat("v", 10_000))
	}
	if err := m.state.Backend.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	own, rev := m.view(t).own, m.state.Store.Revision()
	own.node = interrupted{m, func() {
		value, err := m.Propose(t.Context(), &pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: rev}})
		if err == nil {
			<-value.(rpc.CompactResult).Done()
		}
		if err := errors.Join(err, m.state.Backend.Flush(t.Context())); err != nil {
			t.Fatal(err)
		}
	}}
	during := own.read()
	own.node = m
	after := own.read()
	if during.InUse <= after.InUse || maintenance.Compacting(after) {
		t.Fatalf("the compaction did not run between the reads: %v, and then %v", during, after)
	}
	if during.CompactRevision != rev || !maintenance.Compacting(during) {
		t.Errorf("the figures have the compacted revision %d, the earlier sizes, and the jobs %v",
			during.CompactRevision, during.Jobs)
	}
}
