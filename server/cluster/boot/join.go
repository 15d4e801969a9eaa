package boot

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/hostnames"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// foundCluster creates the log of a new cluster. Its first entries are a membership change for each founder, and are the same on all
// founders. It returns the IDs of this member and of the cluster.
func (d Dir) foundCluster(files vfs.FS, cfg *config.Config, logger *zap.Logger) (id, clusterID uint64, err error) {
	urls := map[string][]string{}
	for _, m := range cfg.InitialCluster {
		urls[m.Name] = m.PeerURLs
	}
	initial, clusterID, err := identity.NewCluster(urls, cfg.InitialClusterToken)
	if err != nil {
		return 0, 0, fmt.Errorf("--initial-cluster: %w", err)
	}
	var founders []wal.BootstrapMember
	for _, m := range initial {
		if m.Name == cfg.Name {
			id = m.ID
		}
		context := membership.Member{ID: m.ID, PeerURLs: m.PeerURLs, Name: m.Name, Joined: cfg.Joins()}.Value()
		founders = append(founders, wal.BootstrapMember{ID: m.ID, Context: context})
	}
	logger.Info("starting a new cluster", zap.String("cluster-id", identity.Hex(clusterID)), localMember(id),
		zap.Int("members", len(initial)))
	return id, clusterID, d.createLog(files, id, clusterID, founders)
}

// createLog writes a new log whose first entries add the founders.
func (d Dir) createLog(files vfs.FS, id, clusterID uint64, founders []wal.BootstrapMember) error {
	metadata := &walpb.Metadata{NodeID: &id, ClusterID: &clusterID}
	return wal.Bootstrap(files, d.WAL, metadata, wal.BootstrapState{Members: founders, Database: d.Snap})
}

// askInterval is the pause between two attempts to reach the other members.
const askInterval = 500 * time.Millisecond

// joinTimeout is the time after which a member gives up if it cannot reach the cluster that it joins.
const joinTimeout = 30 * time.Second

// joinCluster gets the ID that the cluster has assigned to the peer URLs of this member, and creates an empty log. It returns the members of the
// cluster.
func (b *Boot) joinCluster(ctx context.Context) ([]membership.Member, error) {
	resp, err := b.askCluster(ctx)
	if err != nil {
		return nil, err
	}
	if isNewer(resp.ClusterVersion, b.ClusterVersion) {
		return nil, fmt.Errorf("cluster %s has version %s, and the newest that this program can join is %s: "+
			"lower it with `etcdctl downgrade enable`, or use a newer version of Upkeep",
			identity.Hex(resp.ClusterId), resp.ClusterVersion, b.ClusterVersion)
	}
	b.clusterID = resp.ClusterId
	b.id = b.network().ownID(ctx, resp)
	if b.id == 0 {
		return nil, fmt.Errorf("--initial-advertise-peer-urls %v: no member of cluster %s has these; add it first with "+
			"`etcdctl member add`", b.Config.PeerURLs(), identity.Hex(resp.ClusterId))
	}
	if len(resp.Members) != len(b.Config.InitialCluster) {
		return nil, fmt.Errorf("--initial-cluster names %d members, the cluster has %d: member count is unequal",
			len(b.Config.InitialCluster), len(resp.Members))
	}
	b.Logger.Info("joining a cluster", zap.String("cluster-id", identity.Hex(b.clusterID)), b.logField())
	var contacts []membership.Member
	for _, m := range resp.Members {
		contacts = append(contacts, membership.Member{ID: m.ID, PeerURLs: m.PeerURLs, IsLearner: m.IsLearner})
	}
	return contacts, b.dir.createLog(b.Disk.Files(), b.id, b.clusterID, nil)
}

// isNewer reports whether a cluster has reported a version after the supported one. A new cluster of etcd reports
// "not_decided".
func isNewer(reported, supported string) bool {
	return membership.OlderVersion(supported, membership.MinorVersion(reported, 0))
}

// askCluster returns the membership of the cluster, from a member in --initial-cluster. It retries for joinTimeout.
func (b *Boot) askCluster(ctx context.Context) (*peerpb.MembersResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	probe, err := b.network().newProbe(b.clusterID)
	if err != nil {
		return nil, err
	}
	defer probe.Close()
	for {
		resp, err := b.askMembers(ctx, probe)
		if err == nil {
			return resp, nil
		}
		b.Logger.Warn("cannot reach the cluster to join", zap.Error(err))
		if routine.Sleep(ctx, askInterval) != nil {
			return nil, fmt.Errorf("cannot fetch cluster info from peer urls of --initial-cluster: %w", err)
		}
	}
}

// askMembers asks the other members for the membership, and returns the first answer that includes this member. A member that lags may
// not have applied the addition yet. If none of the answers includes this member, askMembers returns one of them anyway.
func (b *Boot) askMembers(ctx context.Context, probe *transport.Transport) (*peerpb.MembersResponse, error) {
	var errs []error
	var stranger *peerpb.MembersResponse
	for _, m := range b.Config.InitialCluster {
		if m.Name == b.Config.Name {
			continue
		}
		once, cancel := probe.WithTimeout(ctx, b.Config.RequestTimeout(), m.PeerURLs...)
		resp, err := askMembersAt(once, probe, m.PeerURLs)
		cancel()
		switch {
		case err != nil:
			errs = append(errs, fmt.Errorf("%s: %w", m.Name, err))
		case b.network().ownID(ctx, resp) != 0:
			return resp, nil
		default:
			stranger = resp
		}
	}
	if stranger != nil {
		return stranger, nil
	}
	if len(errs) == 0 {
		return nil, errors.New("--initial-cluster names no other member")
	}
	return nil, errors.Join(errs...)
}

// ownID returns the ID that the cluster has assigned to this member, or 0 if no member of the cluster has the peer URLs of this member.
func (n network) ownID(ctx context.Context, resp *peerpb.MembersResponse) uint64 {
	for _, m := range resp.Members {
		if identity.Match(m.PeerURLs, n.cfg.PeerURLs()) {
			return m.ID
		}
	}
	for _, m := range resp.Members {
		if hostnames.SameURLs(ctx, n.resolver, m.PeerURLs, n.cfg.PeerURLs()) {
			return m.ID
		}
	}
	return 0
}
