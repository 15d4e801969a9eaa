package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/server/state/proposal"
	"github.com/upkeep-kv/upkeep/server/state/replica"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/snapshot/safety"
)

// RaiseProvisional completes the offline restore of several members. Their revision could not depend on the clock, so
// an earlier restore of the same snapshot may have used it. RaiseProvisional blocks until a restore in place has raised
// it, which needs a quorum. bump is as in revision.After.
//
// A member must call it before it serves its first client. It has no effect on any other member.
func RaiseProvisional(ctx context.Context, state *replica.State, log proposal.Log, bump uint64) error {
	view := state.Backend.View()
	note, err := snapshot.ReadProvisional(view.ScanBucket)
	view.Close()
	if err != nil {
		return fmt.Errorf("the note of the restore cannot be read; restore this member again: %w", err)
	}
	if note.Revision == 0 || bump == 0 || hasContinued(state, note) {
		return nil
	}
	used := max(note.Revision, note.Used)
	for pause := revision.UntilClockPasses(used, time.Now()); state.Store.CompactRevision() == note.Revision; {
		if err := routine.Sleep(ctx, pause); err != nil {
			return err
		}
		err := log.ProposeOwn(ctx, &pb.InternalRaftRequest{OnlineRestore: &pb.OnlineRestoreRequest{
			InPlace: true, IfCompactedAt: note.Revision, NewestRevision: revision.After(used, bump, time.Now()),
			SafetySnapshot: safety.Name(time.Now(), "term", log.Node.Term()),
		}})
		if errors.Is(err, raftnode.ErrPlainLog) {
			log.Logger.Warn("kept the revision of the restore, because etcd cannot raise it", zap.Error(err))
			break
		}
		pause = proposal.RetryInterval
	}
	return nil
}

// hasContinued reports whether clients have written since the restore. A program that does not raise the revision, such
// as etcd, leaves the note, and a new member may start with a copy of it at any later time.
func hasContinued(state *replica.State, note snapshot.Provisional) bool {
	return state.Store.Revision() > note.Revision &&
		slices.ContainsFunc(state.Cluster.Members(), membership.Member.HasPublished)
}
