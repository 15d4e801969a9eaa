package boot

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/server/cluster/discovery"
	"github.com/upkeep-kv/upkeep/server/config"
)

// discover finds the founders of the cluster if --initial-cluster does not name them. The caller must have locked the data directory,
// because a registration with a discovery service cannot be undone.
func (b *Boot) discover(ctx context.Context) error {
	d := &b.Config.Discovery
	if !d.Wanted() {
		return nil
	}
	self := discovery.Founder{Name: b.Config.Name, PeerURLs: b.Config.PeerURLs()}
	own := *b.Config // a copy: the caller owns the original
	var founders []discovery.Founder
	var err error
	if d.ByDNS() {
		founders, err = discovery.BySRV(ctx, b.Resolver, d.SRV, d.SRVName, self)
		if err != nil {
			return fmt.Errorf("--discovery-srv %q: %w", d.SRV, err)
		}
	} else {
		own.InitialClusterToken = d.Token
		founders, err = b.discoveryService().ByToken(ctx, identity.MemberID(self.PeerURLs, d.Token, 0), self)
		if err != nil {
			return fmt.Errorf("failed to join discovery cluster: %w", err)
		}
	}
	var text []config.InitialMember
	for _, f := range founders {
		slices.Sort(f.PeerURLs)
		text = append(text, config.InitialMember(f))
	}
	// Other members may have registered invalid names or URLs. So format the founders as a value of --initial-cluster, and parse this value
	// to check them.
	if own.InitialCluster, err = config.ParseInitialCluster(config.FormatInitialCluster(text)); err != nil {
		return fmt.Errorf("the founders that were found: %w", err)
	}
	b.Config = &own
	if d.ByDNS() {
		return nil // no check is needed, because BySRV has already compared the addresses
	}
	return own.CheckBootstrap()
}

func (b *Boot) discoveryService() *discovery.Service {
	d := &b.Config.Discovery
	return &discovery.Service{
		Token: d.Token, Endpoints: d.Endpoints, DialTimeout: d.DialTimeout, RequestTimeout: d.RequestTimeout,
		KeepAliveTime: d.KeepAliveTime, KeepAliveTimeout: d.KeepAliveTimeout,
		InsecureTransport: d.InsecureTransport, InsecureSkipVerify: d.InsecureSkipVerify,
		CertFile: d.CertFile, KeyFile: d.KeyFile, TrustedCAFile: d.TrustedCAFile, User: d.User, Password: d.Password,
		Logger: b.Logger,
	}
}

// dialPeers returns a function that connects to other members from the IP address in the first advertised peer URL that has one. If
// there is no such URL, or if the feature gate SetMemberLocalAddr is off, the system chooses the local address.
func dialPeers(c *config.Config) func(ctx context.Context, address string) (net.Conn, error) {
	if !c.Gates.SetMemberLocalAddr {
		return transport.DialNetwork
	}
	for _, u := range c.AdvertisePeerURLs {
		if ip := net.ParseIP(u.Hostname()); ip != nil && !ip.IsUnspecified() {
			dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: ip}}
			return func(ctx context.Context, address string) (net.Conn, error) {
				if path, local := strings.CutPrefix(address, "unix:"); local {
					return new(net.Dialer).DialContext(ctx, "unix", path)
				}
				return dialer.DialContext(ctx, "tcp", address)
			}
		}
	}
	return transport.DialNetwork
}
