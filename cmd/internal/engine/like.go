package engine

import (
	"context"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"

	"github.com/upkeep-kv/upkeep/cmd/internal/vclock"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/server/config"
)

// likeEtcd reports whether the member of a client runs etcd, or has --like=etcd.
func (c *Cluster) likeEtcd(ctx context.Context, client *clientv3.Client) bool {
	return c.settings.LikeEtcd || c.kind.runsEtcd(ctx, client)
}

// defragment defragments a member. If length is not 0, it returns at once, and the member stays blocked for this time.
func (c *Cluster) defragment(ctx context.Context, m *member, length time.Duration) error {
	if length > 0 {
		if m.blocked() {
			return verbs.Conflict("%s is still being defragmented; let the time pass first", m.name)
		}
		m.glance(ctx) // see lastView
		ctx = metadata.AppendToOutgoingContext(ctx, config.DefragTimeKey, length.String())
	}
	start := time.Now()
	if _, err := m.Client().Defragment(ctx, m.Place().ClientURL); err != nil {
		return verbs.Conflict("defragmenting %s: %v", m.name, err)
	}
	if length > 0 && !c.settings.LikeEtcd {
		// The process has ignored the length, so the relay in front of it delays the clients.
		c.injector.Block(m.name, start.Add(length))
	}
	m.blockedUntil.Store(start.Add(length).UnixNano())
	return nil
}

// blocked reports whether the member is in a defragmentation with a given length. It then answers hardly any request.
func (m *member) blocked() bool { return time.Now().UnixNano() < m.blockedUntil.Load() }

// timeWhileBlocked returns how far a frozen clock may run for a call, if its member is blocked. The clock stops just before the deadline, so that
// the client times out by its own clock. If the member ended the call, etcd's client would repeat it until the defragmentation is over.
func (o observer) timeWhileBlocked(ctx context.Context) time.Duration {
	deadline, limited := ctx.Deadline()
	if limited && slices.ContainsFunc(o.members(), func(m *member) bool { return m.name == o.member && m.blocked() }) {
		return time.Until(deadline) - time.Millisecond
	}
	return vclock.CallTime
}
