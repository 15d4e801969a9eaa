package boot

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/hostnames"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/internal/lineage"
	"github.com/upkeep-kv/upkeep/server/member"
)

// foundCluster creates the log of a new cluster. Its first entries are a membership change for each founder, and are the same on all
// founders.
func (b *Boot) foundCluster() error {
	urls := map[string][]string{}
	for _, m := range b.Config.InitialCluster {
		urls[m.Name] = m.PeerURLs
	}
	initial, clusterID, err := identity.NewCluster(urls, b.Config.InitialClusterToken)
	if err != nil {
		return fmt.Errorf("--initial-cluster: %w", err)
	}
	b.clusterID = clusterID
	var founders []wal.BootstrapMember
	for _, m := range initial {
		if m.Name == b.Config.Name {
			b.id = m.ID
		}
		context := member.Member{ID: m.ID, PeerURLs: m.PeerURLs, Name: m.Name, Joined: b.Config.Joins()}.Value()
		founders = append(founders, wal.BootstrapMember{ID: m.ID, Context: context})
	}
	b.Logger.Info("starting a new cluster", zap.String("cluster-id", identity.Hex(clusterID)), b.logField(),
		zap.Int("members", len(initial)))
	return b.createLog(founders)
}

// createLog writes a new log whose first entries add the founders.
func (b *Boot) createLog(founders []wal.BootstrapMember) error {
	metadata := &walpb.Metadata{NodeID: &b.id, ClusterID: &b.clusterID}
	return wal.Bootstrap(b.Disk.Files(), b.dir.WAL, metadata, wal.BootstrapState{Members: founders, Database: b.dir.Snap})
}

// askInterval is the pause between two attempts to reach the other members.
const askInterval = 500 * time.Millisecond

// joinTimeout is the time after which a member gives up if it cannot reach the cluster that it joins.
const joinTimeout = 30 * time.Second

// joinCluster gets the ID that the cluster has assigned to the peer URLs of this member, and creates an empty log. It returns the members of the
// cluster.
func (b *Boot) joinCluster(ctx context.Context) ([]member.Member, error) {
	resp, err := b.askCluster(ctx)
	if err != nil {
		return nil, err
	}
	b.clusterID, b.id = resp.ClusterId, b.ownID(ctx, resp)
	if b.id == 0 {
		return nil, fmt.Errorf("--initial-advertise-peer-urls %v: no member of cluster %s has these; add it first with "+
			"`etcdctl member add`", b.Config.PeerURLs(), identity.Hex(resp.ClusterId))
	}
	if len(resp.Members) != len(b.Config.InitialCluster) {
		return nil, fmt.Errorf("--initial-cluster names %d members, the cluster has %d: member count is unequal",
			len(b.Config.InitialCluster), len(resp.Members))
	}
	b.Logger.Info("joining a cluster", zap.String("cluster-id", identity.Hex(b.clusterID)), b.logField())
	var contacts []member.Member
	for _, m := range resp.Members {
		contacts = append(contacts, member.Member{ID: m.ID, PeerURLs: m.PeerURLs})
	}
	return contacts, b.createLog(nil)
}

// askCluster returns the membership of the cluster, from a member in --initial-cluster. It retries for joinTimeout.
func (b *Boot) askCluster(ctx context.Context) (*peerpb.MembersResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	probe, err := b.newProbe()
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

// newProbe returns a transport for questions to other members, before this member runs. Once the ID of the cluster is known, other clusters
// refuse its calls.
func (b *Boot) newProbe() (*transport.Transport, error) {
	return transport.New(transport.Config{
		ClusterID: b.clusterID, Lineage: b.storedLineage(),
		Dial: b.Dial, Secure: b.Secure, FS: b.Disk.Files(), SnapDir: b.dir.Snap, Version: b.Version, Logger: b.Logger,
		AwaitName: b.AwaitName,
	})
}

// storedLineage returns a function for the lineage in the data directory. It is 0 if the directory has none for this cluster.
func (b *Boot) storedLineage() func() uint64 {
	record, _ := lineage.Read(b.Disk.Files(), b.dir.Snap) // without a lineage, this member is accepted by all
	if record.Cluster != b.clusterID {
		record.Lineage = 0
	}
	return func() uint64 { return record.Lineage }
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
		case b.ownID(ctx, resp) != 0:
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
func (b *Boot) ownID(ctx context.Context, resp *peerpb.MembersResponse) uint64 {
	for _, m := range resp.Members {
		if identity.Match(m.PeerURLs, b.Config.PeerURLs()) {
			return m.ID
		}
	}
	for _, m := range resp.Members {
		if hostnames.SameURLs(ctx, b.Resolver, m.PeerURLs, b.Config.PeerURLs()) {
			return m.ID
		}
	}
	return 0
}
