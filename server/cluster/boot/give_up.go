package boot

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/cluster/joining"
	"github.com/upkeep-kv/upkeep/server/cluster/lineage"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// errShortLog marks the errors of a start whose log is missing, or ends before the applied index of the database.
type errShortLog struct{ error }

// IsLogLost reports whether a start has failed because the log is missing, incomplete or damaged.
func IsLogLost(err error) bool {
	return errors.As(err, new(errShortLog)) || errors.Is(err, wal.ErrCorrupt)
}

// AwaitMajority is called before a member with --join sets its data aside because its log is lost. It blocks until a majority of the same
// cluster runs without this member, and so has all acknowledged writes. Until then, this data may be the best that is left. It also returns
// if a forced cluster has taken the place of this one.
//
// If the log is missing or damaged, it returns cause in two cases: no other machine is known, or --wal-dir has changed, so that the log may only be
// somewhere else.
func AwaitMajority(ctx context.Context, o Options, listen Listen, cause error) error {
	return runPreflight(o, listen, true, func(r *preflight) error { return r.awaitMajority(ctx, cause) })
}

// AwaitReadmission is AwaitMajority for a member with --rebuild-from-peers. It returns the note with which Rebuild
// gives the member a new ID and a new log. It also returns cause if the remaining files do not identify the member.
func AwaitReadmission(ctx context.Context, o Options, listen Listen, cause error) (note Note, err error) {
	err = runPreflight(o, listen, true, func(r *preflight) error {
		isOwn := func(m membership.Member) bool { return identity.Match(m.PeerURLs, r.cfg.PeerURLs()) }
		i := slices.IndexFunc(r.members, isOwn)
		if i < 0 || r.clusterID == 0 || r.id != 0 && r.id != r.members[i].ID || len(r.members) == 1 {
			return cause
		}
		note = Note{Reason: cause.Error(), Readmit: r.members[i].ID, Cluster: r.clusterID}
		return r.awaitMajority(ctx, cause)
	})
	return note, err
}

func (r *preflight) awaitMajority(ctx context.Context, cause error) error {
	list, _ := r.cfg.Machines() // none if the list cannot be read
	isAlone := len(list) <= 1 && !slices.ContainsFunc(r.members, func(m membership.Member) bool { return m.ID != r.id })
	switch {
	case !IsLogLost(cause):
	case isAlone:
		return cause
	case r.record.WAL != "" && r.record.WAL != lineage.WALOf(r.cfg.WALDir):
		return fmt.Errorf("%w. The last start had its log in %s. If this log is lost, move %s away, so that this "+
			"machine joins anew", cause, r.record.WAL, r.dir.MemberPath())
	}
	reason := fmt.Sprintf("%v. This machine keeps its data until a majority of its cluster answers, and then joins "+
		"anew. If another member was forced to continue alone, or the cluster was restored, stop this machine, "+
		"move %s away, and start it again", cause, r.dir.Data())
	for {
		if replies := r.askAround(ctx); r.hasMajority(replies) || r.hasGoneOver(replies, list) {
			return nil
		}
		if err := r.wait(ctx, reason); err != nil {
			return err
		}
	}
}

// hasGoneOver reports whether most of the other voters, and at least two, belong to a forced cluster or have lost their data, too. The cluster of
// this member can then never have a majority again.
func (r *preflight) hasGoneOver(replies []reply, list []string) bool {
	others := slices.DeleteFunc(slices.Clone(r.members), func(m membership.Member) bool {
		return m.IsLearner || m.ID == r.id
	})
	forced := map[uint64]uint64{} // the IDs in the forced cluster, by the voter whose address they have
	for _, a := range replies {
		isOther := slices.ContainsFunc(others, func(m membership.Member) bool { return m.ID == a.expected.ID })
		switch {
		case r.isSameCluster(a) && joining.KnowsMore(a.JoiningAnswer, r.members):
			return false
		case isOther && joining.LeavesBehind(a.JoiningAnswer, list):
			forced[a.expected.ID] = a.From.MemberId
		}
	}
	c, processes := r.count(replies, others), len(slices.Compact(slices.Sorted(maps.Values(forced))))
	return processes > 0 && processes+c.lost > max(1, c.voters/2) && 2*c.present < c.voters
}

// hasMajority reports whether the answers show that a majority of the cluster runs.
func (r *preflight) hasMajority(replies []reply) bool {
	for _, a := range replies {
		cluster := r.clusterID
		if cluster == 0 && a.inList { // the ID of the cluster is unknown if it was only in the lost log
			cluster = a.From.ClusterId
		}
		if joining.SpeaksFor(a.JoiningAnswer, cluster, r.record.Lineage) {
			return true
		}
	}
	return false
}
