package config

import (
	"errors"
	"fmt"
)

const defaultInitialCluster = DefaultName + "=" + DefaultListenPeerURL

func initialClusterOption(c *Config, r *raw) *option {
	o := text("initial-cluster", clusterSection, defaultInitialCluster,
		"Members that bootstrap the cluster: name=peerURL,... Ignored if this member already has data.", &r.initialCluster)
	o.get = func() string {
		if c.bootstrapErr != nil {
			return r.initialCluster
		}
		return FormatInitialCluster(c.InitialCluster)
	}
	return o
}

// finishInitialCluster parses --initial-cluster. A member with data does not need the list, so a mistake in it is left
// to CheckBootstrap.
func (p *parser) finishInitialCluster() error {
	c, list := p.cfg, p.raw.initialCluster
	// Sample files contain the default. As in etcd, it adapts to the name, and in a config file also to discovery.
	adapts := c.File != "" && c.Discovery.Wanted() || c.Name != DefaultName
	var err error
	switch {
	case list == "" && c.Discovery.SRVName != "" && !c.Discovery.Wanted():
		err = errors.New("--discovery-srv-name has no effect without a domain: set --discovery-srv")
	case list == "", list == defaultInitialCluster && adapts:
	default:
		if c.InitialCluster, err = ParseInitialCluster(list); err != nil {
			err = fmt.Errorf("invalid value %q for --initial-cluster: %w", list, err)
		}
	}
	if err == nil || c.Joins() || c.Discovery.Wanted() {
		return err
	}
	c.bootstrapErr = err
	p.warn("this member can start only if it has data", "error", err.Error())
	return nil
}
