package boot

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/internal/joining"
	"github.com/upkeep-kv/upkeep/server/member"
)

// errShortLog marks the errors of a start whose log is missing, or ends before the applied index of the database.
type errShortLog struct{ error }

// IsLogLost reports whether a start has failed because the log is missing, incomplete or damaged.
func IsLogLost(err error) bool {
	return errors.As(err, new(errShortLog)) || errors.Is(err, wal.ErrCorrupt)
}

// AwaitMajority is called before a member with --join sets its data aside because its log is lost. It blocks until a majority of the same
// cluster runs without this member, and so has all acknowledged writes. Until then, this data may be the best that is left.
//
// It returns cause if the cluster has no other members.
func AwaitMajority(ctx context.Context, o Options, listen Listen, cause error) error {
	return whileResting(o, listen, true, func(r *resting) error {
		list, _ := r.Config.Machines() // none if the list cannot be read
		if !slices.ContainsFunc(r.members, func(m member.Member) bool { return m.ID != r.id }) && len(list) <= 1 && IsLogLost(cause) {
			return cause
		}
		for {
			for _, a := range r.askAround(ctx) {
				cluster := r.clusterID
				if cluster == 0 && a.inList { // only the log had the ID
					cluster = a.From.ClusterId
				}
				if joining.SpeaksFor(a.JoiningAnswer, cluster, r.record.Lineage) {
					return nil
				}
			}
			if err := r.wait(ctx, fmt.Sprintf("%v. This machine keeps its data until a majority of its cluster answers, and then joins anew. If "+
				"another member was forced to continue alone, or the cluster was restored, move %s away", cause, r.dir.MemberPath())); err != nil {
				return err
			}
		}
	})
}
