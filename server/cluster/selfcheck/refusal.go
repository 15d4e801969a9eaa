package selfcheck

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/cluster/refusal"
)

// refusals contains the peers that reject this member's streams, with their reasons.
type refusals struct {
	mu struct {
		sync.Mutex
		reasons map[uint64]error // by member ID; nil before the first refusal
	}
	removed atomic.Bool // this member stops, because it was removed from the cluster
}

func (r *refusals) note(peer uint64, reason error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.reasons == nil {
		r.mu.reasons = map[uint64]error{}
	}
	r.mu.reasons[peer] = reason
}

// peers returns the sorted IDs of the peers whose last rejection had a matching reason. They may have accepted this member since then.
func (r *refusals) peers(matches func(reason error) bool) []uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.mu.reasons)), func(id uint64) bool { return !matches(r.mu.reasons[id]) })
}

func saysRemoved(reason error) bool { return refusal.OfStream(reason) == refusal.Removed }
func saysOtherLineage(reason error) bool {
	return refusal.OfStream(reason) == refusal.OtherLineage
}
func saysOtherCluster(reason error) bool {
	return refusal.OfStream(reason) == refusal.OtherCluster
}

// Refused is called when a peer rejects this member's stream. If the peer says that this member was removed, an inquiry begins; see
// WatchRemoval. Otherwise, Refused stops the member if it has never been ready, and the voters that have not rejected it are too few for a
// quorum. The member then has wrong addresses, and would wait forever. Without --join, it does wait beside another
// cluster, whose members the operator may be replacing one by one.
// A member with data that meets another lineage waits, too, because the operator may choose its side; see WatchStart.
//
// With --join, machines may exchange their addresses, also with those of another cluster. So it means nothing if another member answers at
// the address of the peer. No refusal stops a new member that replays the log: it knows former members, whose addresses may be in use again.
func (c *Checker) Refused(peer uint64, err error) {
	if c.Self.Config.Joins() && refusal.OfStream(err) == refusal.OtherMember {
		return
	}
	c.refusals.note(peer, err)
	isEmpty := c.log.reaches().Compare(publishedByOthers) < 0 && !c.HasData
	switch {
	case isEmpty && (saysRemoved(err) || !c.Self.Config.Joins() && saysOtherLineage(err)):
		// The log is empty, so this member has computed its ID from the flags. The cluster has removed this ID. Either an operator has
		// removed the member, or the member had lost its log and was readmitted under a new ID. Treat both cases as a lost log.
		// The same holds if a forced member has left this ID behind. Otherwise, emptied members could form an empty cluster beside it.
		_ = c.LoseLog(fmt.Sprintf("member %s was removed from its cluster, and --data-dir %q was emptied (if you removed it on "+
			"purpose, add it again with `etcdctl member add` and start it with --initial-cluster-state=existing)",
			identity.Hex(c.Self.ID), c.Notes.Dir.Root))
		return
	case saysRemoved(err):
		c.SuspectRemoval()
		return
	case saysOtherLineage(err) && !isEmpty:
		c.holdUntilSurvey()
		return
	case c.refusals.removed.Load():
		return
	}
	c.Self.Logger.Warn("a peer refuses this member", zap.String("peer", identity.Hex(peer)),
		zap.Strings("peer-urls", c.peerURLsOf(peer)),
		zap.String("data-dir", c.Notes.Dir.Root), zap.String("local-cluster-id", identity.Hex(c.Self.ClusterID)),
		zap.String("local-member-id", identity.Hex(c.Self.ID)), zap.Error(err))
	_, listed := c.Self.Cluster.Member(c.Self.ID)
	replays := !listed && !c.Founds
	if c.isReady() || replays {
		return
	}
	voters, refusing := c.voterIDs(), c.refusals.peers(func(err error) bool { return isEmpty || !saysOtherLineage(err) })
	left := 0
	for _, id := range voters {
		if !slices.Contains(refusing, id) || c.isActive(id) {
			left++
		}
	}
	if len(voters) == 0 || left > len(voters)/2 {
		return
	}
	stranger := c.strangerError(peer, err)
	if !c.Self.Config.Joins() && len(c.refusals.peers(saysOtherCluster)) > 0 {
		c.Self.Logger.Error("this member waits, because another cluster runs at the addresses of its peers. If you "+
			"are restoring or replacing all members, continue with the next one", zap.NamedError("otherwise", stranger))
		return
	}
	if c.Self.Config.Joins() {
		if !isEmpty {
			return // the addresses now belong to another cluster, and this member looks for its own one
		}
		// This member has founded a cluster, but the others have then founded another one without it. Its log never had a leader.
		c.Notes.Leave(boot.Note{Reason: stranger.Error(), Rejoin: true})
		stranger = fmt.Errorf("%w: %w", stranger, ErrStartAgain)
	}
	c.Fail(stranger)
}

// strangerError returns the error for a member that the cluster rejects. It explains the likely cause: wrong flags if the member is new,
// and otherwise the data directory of another cluster.
func (c *Checker) strangerError(peer uint64, err error) error {
	at := strings.Join(c.peerURLsOf(peer), ",")
	if saysOtherLineage(err) {
		return fmt.Errorf("peer %s at %s refuses this member: %w. If the cluster of that peer is the right one, move --data-dir %q away, and add "+
			"this member to it again. Otherwise, stop the members of that cluster", identity.Hex(peer), at, err,
			c.Notes.Dir.Root)
	}
	if !c.Restarted {
		return fmt.Errorf("peer %s at %s refuses this new member: %w; --initial-cluster and --initial-cluster-token must "+
			"be the same on all members of a new cluster, and --initial-cluster-state=existing is for joining one that "+
			"runs. Remove --data-dir %q before the next attempt", identity.Hex(peer), at, err, c.Notes.Dir.Root)
	}
	return fmt.Errorf("peer %s at %s refuses this member: %w; --data-dir %q belongs to member %s of cluster %s: start it "+
		"where that cluster is, or move the directory away to join the one at this address as a new member",
		identity.Hex(peer), at, err, c.Notes.Dir.Root, identity.Hex(c.Self.ID), identity.Hex(c.Self.ClusterID))
}

func (c *Checker) peerURLsOf(id uint64) []string {
	if m, found := c.Self.Cluster.Member(id); found {
		return m.PeerURLs
	}
	for _, m := range c.Contacts {
		if m.ID == id {
			return m.PeerURLs
		}
	}
	return nil
}

// voterIDs returns the IDs of the voters according to the state that this member has applied. The result is empty on a new member that has
// not applied any entry yet.
func (c *Checker) voterIDs() []uint64 { return c.Self.Cluster.ConfState().Voters }
