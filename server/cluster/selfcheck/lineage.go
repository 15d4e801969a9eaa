package selfcheck

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/cluster/peers"
)

const (
	// While the lineage is unknown, the other members are asked at intervals that grow from firstLearnPause to longestLearnPause.
	firstLearnPause   = 100 * time.Millisecond
	longestLearnPause = 10 * time.Second
	// rivalMemory, plus an election timeout, is how long Rival reports a call from another lineage. Members that run
	// repeat their calls much more often.
	rivalMemory = 10 * time.Second
)

// Lineage returns the lineage of this member's cluster, or 0 while it is unknown; see package lineage.
func (c *Checker) Lineage() uint64 { return c.lineage.Load() }

// LearnLineage returns once the lineage is known, or when ctx ends. Call it when the member is ready. keep must store the lineage durably.
func (c *Checker) LearnLineage(ctx context.Context, keep func(lineage uint64) error) {
	for pause := firstLearnPause; c.Lineage() == 0; pause = min(2*pause, longestLearnPause) {
		if lineage := c.askLineage(ctx); lineage != 0 {
			if c.refetchFor(lineage) {
				return
			}
			err := keep(lineage)
			if err == nil {
				c.lineage.Store(lineage)
				return
			}
			c.Self.Logger.Warn("failed to store the lineage of the cluster; retrying", zap.Error(err))
		}
		if routine.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// askLineage returns the lineage of a member that accepts this one's streams. If a majority of the voters has none, the cluster is the one that was
// founded. The result is 0 if this is uncertain, because too few voters answer, or a member runs a program without lineages.
func (c *Checker) askLineage(ctx context.Context) uint64 {
	without, isMixed := 0, false
	for _, m := range c.Self.Cluster.Members() {
		resp := c.askMembers(ctx, m.ID)
		switch {
		case resp.GetLineage() != 0:
			return resp.GetLineage()
		case resp != nil && resp.Lineage == nil:
			isMixed = true
		case !m.IsLearner && (resp != nil || m.ID == c.Self.ID):
			without++
		}
	}
	if isMixed || without <= len(c.voterIDs())/2 {
		return 0
	}
	return c.Self.ClusterID
}

// askMembers returns the membership according to a peer, or nil if the peer does not answer or does not accept this member's streams.
func (c *Checker) askMembers(ctx context.Context, peer uint64) *peerpb.MembersResponse {
	conn, err := c.Self.Transport.Conn(peer)
	if err != nil || !c.isActive(peer) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, peers.ReachTimeout)
	defer cancel()
	resp, _ := peerpb.NewPeerClient(conn).Members(ctx, &peerpb.MembersRequest{}) // nil after an error
	return resp
}

// sighting is a call from a member of another lineage.
type sighting struct {
	from uint64
	at   time.Time
}

// OtherLineage is called when this member has refused a call from another lineage.
func (c *Checker) OtherLineage(from uint64) { c.sighted.Store(&sighting{from, time.Now()}) }

// Rival returns an error while this member meets another cluster with the same ID.
func (c *Checker) Rival() error {
	rival := uint64(0)
	if last := c.sighted.Load(); last != nil && time.Since(last.at) < rivalMemory+c.Self.Config.ElectionTimeout {
		rival = last.from
	}
	if peers := c.ofOtherLineage(); len(peers) > 0 {
		rival = peers[0]
	}
	if rival == 0 {
		return nil
	}
	return fmt.Errorf("member %s runs in another cluster with the same ID, because one of the two was made with --force-new-cluster, from a "+
		"snapshot, or from copied disks. Decide which cluster is right, stop the members of the other one, and add them again without their data",
		identity.Hex(rival))
}

// ofOtherLineage returns the peers at whose addresses another lineage answers.
func (c *Checker) ofOtherLineage() []uint64 {
	peers := c.refusals.peers(saysOtherLineage)
	return slices.DeleteFunc(peers, func(peer uint64) bool { return !c.Self.Transport.MeetsStranger(peer) })
}
