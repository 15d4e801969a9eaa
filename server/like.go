package server

import (
	"context"

	"github.com/upkeep-kv/upkeep/server/boot"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/internal/like"
	"github.com/upkeep-kv/upkeep/server/maintenance"
)

// likeEtcd reports whether the member was started with --like=etcd.
func (c settings) likeEtcd() bool { return c.Like == config.LikeEtcd }

// compactor returns the loop that replaces Upkeep's automatic compaction, or nil.
func (c settings) compactor() func(context.Context, maintenance.Cluster) {
	if !c.likeEtcd() {
		return nil
	}
	return func(ctx context.Context, cluster maintenance.Cluster) { like.Compact(ctx, cluster, c.AutoCompaction) }
}

// openLike opens the part that makes this member behave like etcd, if it has --like=etcd.
func (s *Server) openLike(o *boot.Opened) {
	if !s.cfg.likeEtcd() {
		return
	}
	s.logger.Warn("--like=etcd: this member reproduces the weaknesses of etcd and does not maintain itself; use it only for tests")
	s.like = like.New(like.Member{
		ID: s.id, Config: s.cfg.Config, State: &s.replica, Node: s.node, Limit: s.admission.limit, Recovered: o.Recovered,
		ActiveSince: s.transport.ActiveSince, Defragment: s.maintainer.PeerService().Defragment,
	})
}
