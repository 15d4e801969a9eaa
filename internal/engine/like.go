package engine

import (
	"context"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/server/config"
)

// defragment defragments a member. If length is not 0, it returns at once, and the member stays blocked for this time.
func (c *Cluster) defragment(ctx context.Context, m *member, length time.Duration) error {
	if length > 0 {
		if !c.settings.LikeEtcd {
			return verbs.Impossible("defrag: only with --like etcd can the length of a defragmentation be set")
		}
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
	m.blockedUntil.Store(start.Add(length).UnixNano())
	return nil
}

// blocked reports whether the member is in a defragmentation with a given length. It then answers hardly any request.
func (m *member) blocked() bool { return time.Now().UnixNano() < m.blockedUntil.Load() }
