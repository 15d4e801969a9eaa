package selfcheck

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/phrases"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/cluster/peers"
)

// duplicateInterval is the interval at which a member that is not ready yet checks that its peer URLs lead to itself.
const duplicateInterval = 5 * time.Second

// FindDuplicate determines why a member does not become ready. The cause may be a second process with the same member ID: one of the two
// runs on a copy of the other's data directory. The other members send their messages only to the peer URLs that the replicated state
// contains for this member. If the second process answers there, this process never receives a message, so it stops.
func (c *Checker) FindDuplicate(ctx context.Context) {
	for warned := false; routine.Sleep(ctx, duplicateInterval) == nil; {
		if c.isReady() {
			return
		}
		own, found := c.Self.Cluster.Member(c.Self.ID)
		if !found {
			continue
		}
		own.PeerURLs = c.listedURLs(ctx, own.PeerURLs)
		before := c.ownCalls.Load()
		err := c.callItself(ctx, own.PeerURLs)
		at := strings.Join(own.PeerURLs, ",")
		switch {
		case ctx.Err() != nil, c.ownCalls.Load() != before:
		case err == nil, c.isRefusedByDuplicate(ctx, own.PeerURLs, err):
			c.Fail(fmt.Errorf("another process runs as member %s at %s: one of the two data directories, --data-dir %q and that of the other "+
				"process, is a copy of the other; a member must run only once. Use the directory that was in use last, and delete the other. To have one more "+
				"member, add it with `etcdctl member add` and start it with an empty directory",
				identity.Hex(c.Self.ID), at, c.Notes.Dir.Root))
			return
		case !warned && !c.Self.Config.Joins():
			warned = true
			c.Self.Logger.Warn("the other members send messages for this member to peer URLs at which it cannot be "+
				"reached: after a move, correct the URLs with `etcdctl member "+
				"update`", zap.String("local-member-id", identity.Hex(c.Self.ID)),
				zap.String("known-peer-urls", at),
				zap.Strings("initial-advertise-peer-urls", c.Self.Config.PeerURLs()), zap.Error(err))
		}
	}
}

// listedURLs returns this member's peer URLs according to the other members. They differ from the known ones if the second process has started
// first, and has changed them.
func (c *Checker) listedURLs(ctx context.Context, known []string) []string {
	for _, peer := range c.Self.Cluster.Members() {
		for _, m := range c.askMembers(ctx, peer.ID).GetMembers() {
			if m.ID == c.Self.ID && !identity.Match(m.PeerURLs, known) {
				return m.PeerURLs
			}
		}
	}
	return known
}

// isRefusedByDuplicate reports whether an error of callItself comes from another process with this member's ID, which
// takes this machine for a stranger.
func (c *Checker) isRefusedByDuplicate(ctx context.Context, urls []string, err error) bool {
	return strings.Contains(err.Error(), phrases.UnknownCaller) && slices.ContainsFunc(urls, func(u string) bool {
		ctx, cancel := c.Self.Transport.WithTimeout(ctx, peers.ReachTimeout, u)
		defer cancel()
		callee, err := c.Self.Transport.CallBack(ctx, u, nil)
		return err == nil && callee.ID == c.Self.ID && !callee.IsSelf
	})
}

// callItself returns nil if a process answers as this member at one of the URLs. This may be the current process.
func (c *Checker) callItself(ctx context.Context, urls []string) error {
	conn, err := c.Self.Transport.DialURLs(urls)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := c.Self.Transport.WithTimeout(ctx, peers.ReachTimeout, urls...)
	defer cancel()
	_, err = peerpb.NewPeerClient(conn).SnapshotOffset(ctx,
		&peerpb.SnapshotHeader{Hello: c.Self.Transport.Hello(c.Self.ID)})
	return err
}
