package engine

import (
	"context"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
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
	if m.downloading() && c.settings.LikeEtcd && m.machine != nil { // virtual time would run without end
		return verbs.Conflict("a defragmentation would block %s until a client has read its snapshot; "+
			"end the download first, or let a client request the defragmentation", m.name)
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

// beginCall lets a frozen clock run for a call, until end is called or atMost has passed. Usually the clock jumps. It
// follows real time if the call may wait for a download, or for a blocked member while the client keeps its timeout to
// itself, as HTTP clients do.
func (o observer) beginCall(ctx context.Context, byHTTP bool, atMost time.Duration) (end func()) {
	m := o.observed()
	deadline, limited := ctx.Deadline()
	if limited && m != nil && m.blocked() {
		// The client must time out by its own clock. If the member ended the call, etcd's client would repeat it until
		// the defragmentation is over.
		atMost = min(atMost, time.Until(deadline)-time.Millisecond)
	}
	downloading := o.settings.LikeEtcd && m != nil && m.downloading()
	if downloading || byHTTP && !limited && slices.ContainsFunc(o.members(), (*member).blocked) {
		return o.bubble.Walk(atMost)
	}
	return o.bubble.Calls.Begin(atMost)
}

// downloading reports whether a client reads a snapshot of the member. A defragmentation of etcd waits for that.
func (m *member) downloading() bool { return m.downloads.Load() > 0 }

// observed returns the member of o, or nil if it no longer belongs to the cluster.
func (o observer) observed() *member {
	for _, m := range o.members() {
		if m.name == o.member {
			return m
		}
	}
	return nil
}

// awaitCatchUp lets a frozen clock run until a new watcher has received its events from the past.
func (o observer) awaitCatchUp(c *call, created *pb.WatchResponse) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.mu.starts) == 0 {
		return
	}
	if start := c.mu.starts[0]; o.settings.LikeEtcd && start > 0 && start <= created.GetHeader().GetRevision() {
		o.bubble.Walk(config.LikeCatchUpDelay)
	}
	c.mu.starts = c.mu.starts[1:]
}
