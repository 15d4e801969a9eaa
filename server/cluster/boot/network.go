package boot

import (
	"net"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/hostnames"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/server/cluster/lineage"
	"github.com/upkeep-kv/upkeep/server/config"
)

// network reaches the other machines, and answers them, before this member runs.
type network struct {
	cfg      *config.Config
	resolver *net.Resolver
	names    *hostnames.Cache // Boot closes it
	// base has the settings that all transports share.
	base   transport.Config
	logger *zap.Logger
}

// network returns the network with the current options of b.
func (b *Boot) network() network {
	return network{
		cfg: b.Config, resolver: b.Resolver, names: b.names, logger: b.Logger,
		base: transport.Config{
			Dial: b.Dial, Secure: b.Secure, AwaitName: b.AwaitName, FS: b.Disk.Files(), SnapDir: b.dir.Snap,
			Version: b.Version, Logger: b.Logger,
		},
	}
}

// newProbe returns a transport for questions to other members. Unless clusterID is 0, other clusters refuse its calls.
func (n network) newProbe(clusterID uint64) (*transport.Transport, error) {
	return transport.New(n.transportConfig(clusterID))
}

// transportConfig returns the configuration of a transport that has no member ID.
func (n network) transportConfig(clusterID uint64) transport.Config {
	stored := n.storedLineage(clusterID)
	c := n.base
	c.ClusterID = clusterID
	c.Lineage = func() uint64 { return stored }
	return c
}

// storedLineage returns the lineage in the data directory, or 0 if the directory has none for the cluster.
func (n network) storedLineage(clusterID uint64) uint64 {
	record, _ := lineage.Read(n.base.FS, n.base.SnapDir) // without a lineage, this member is accepted by all
	if record.Cluster != clusterID {
		return 0
	}
	return record.Lineage
}
