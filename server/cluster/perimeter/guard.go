package perimeter

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"sync"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// Config contains the settings of a Guard.
type Config struct {
	Settings *config.Config
	Cluster  *membership.Cluster
	// HasUsers reports whether authentication is enabled. It may be nil if the member serves no clients.
	HasUsers func() bool
	// Lookup returns the addresses of a host name. It returns when ctx ends.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)
	Logger *zap.Logger
}

// Guard checks the addresses from which calls come. Its methods may be called concurrently, while Run is running.
//
// An address is "host:port" or a bare host. Anything but an IP address, such as a Unix socket, is on this machine.
type Guard struct {
	Config
	own            *addresses
	clients, peers refusals

	mu struct {
		sync.Mutex
		expected []string              // see Expect
		proved   map[uint64]netip.Addr // see Proved
	}
}

// New returns a Guard.
func New(c Config) *Guard {
	g := &Guard{Config: c}
	g.own = newAddresses(func() []string { return append(g.hosts(), interfaceAddresses()...) }, c.Lookup)
	g.mu.proved = map[uint64]netip.Addr{}
	return g
}

// Run follows the addresses of the cluster's machines until ctx ends.
func (g *Guard) Run(ctx context.Context) { g.own.run(ctx) }

// Expect sets the peer URLs of the members according to other members. A member that is new or was down needs them,
// because its own list may lack the leader that would send it the newer list.
func (g *Guard) Expect(peerURLs []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.expected = peerURLs
}

// Proved records that a member has proved the secret from an address. Behind a NAT, no list contains this address.
func (g *Guard) Proved(id uint64, address string) {
	ip, isRemote := remote(address)
	if !isRemote {
		return
	}
	g.own.add(ip)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.proved[id] = ip
}

// hosts returns the names and addresses of the cluster's machines, in order.
func (g *Guard) hosts() (hosts []string) {
	machines, _ := g.Settings.Machines() // none if the list cannot be read
	for _, machine := range machines {
		host, _, _ := net.SplitHostPort(machine)
		hosts = append(hosts, host)
	}
	g.mu.Lock()
	peerURLs, proved := slices.Clone(g.mu.expected), maps.Clone(g.mu.proved)
	g.mu.Unlock()
	for id, ip := range proved {
		if !g.Cluster.IsRemoved(id) {
			hosts = append(hosts, ip.String())
		}
	}
	for _, m := range g.Cluster.Members() {
		peerURLs = append(peerURLs, m.PeerURLs...)
	}
	for _, text := range peerURLs {
		if u, err := url.Parse(text); err == nil && (u.Scheme == "http" || u.Scheme == "https") {
			hosts = append(hosts, u.Hostname())
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// interfaceAddresses returns the addresses of this machine. Its name may not have them: Debian gives it 127.0.1.1.
func interfaceAddresses() (hosts []string) {
	all, _ := net.InterfaceAddrs() // none if a sandbox hides them
	for _, a := range all {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			hosts = append(hosts, prefix.Addr().String())
		}
	}
	return hosts
}

// remote returns the IP address in an address, and whether it may belong to another machine.
func remote(address string) (ip netip.Addr, isRemote bool) {
	withPort, err := netip.ParseAddrPort(address)
	ip = withPort.Addr()
	if err != nil {
		ip, err = netip.ParseAddr(address)
	}
	ip = canonical(ip)
	return ip, err == nil && !ip.IsLoopback()
}

// check returns nil if an address belongs to an own machine, and otherwise the result of explain.
func (g *Guard) check(ctx context.Context, address string, port *refusals, explain func(netip.Addr) error) error {
	ip, isRemote := remote(address)
	switch {
	case !isRemote || g.own.has(ip):
		return nil
	case port.stands(ip):
		return explain(ip)
	case g.own.await(ctx, ip):
		return nil
	case ctx.Err() != nil:
		return status.FromContextError(ctx.Err()).Err()
	}
	err := explain(ip)
	if port.note(ip) {
		g.Logger.Warn("refused a call from another machine", zap.Stringer("from", ip),
			zap.String("reason", status.Convert(err).Message()))
	}
	return err
}

// CheckClient returns an error unless a client at an address is served.
func (g *Guard) CheckClient(ctx context.Context, address string) error {
	if !g.guardsClients() {
		return nil
	}
	return g.check(ctx, address, &g.clients, func(ip netip.Addr) error {
		return status.Errorf(codes.FailedPrecondition, "etcdserver: this cluster has no users, so it serves only its "+
			"own machines, and not %s: %s", ip, g.remedies())
	})
}

func (g *Guard) guardsClients() bool { return g.Settings.OwnClientsOnly && !g.HasUsers() }

// remedies says how to admit other clients. A member with a config file would ignore the flag.
func (g *Guard) remedies() string {
	setting := fmt.Sprintf("--listen-client-urls %s", &g.Settings.ListenClientURLs[0])
	if g.Settings.File != "" {
		setting = fmt.Sprintf("`listen-client-urls: %s` in the config file", &g.Settings.ListenClientURLs[0])
	}
	return "enable authentication on a member, or admit everybody with " + setting
}

// RefusedClients returns the addresses of the clients that were refused in the last minute, and would still be.
func (g *Guard) RefusedClients() (hosts []string) {
	if !g.guardsClients() {
		return nil
	}
	for _, ip := range g.clients.recent() {
		if !g.own.has(ip) {
			hosts = append(hosts, ip.String())
		}
	}
	return hosts
}

// CheckPeer returns an error unless a machine may act as a member. Its code is Unavailable, so the machine tries again.
func (g *Guard) CheckPeer(ctx context.Context, address string) error {
	if !g.guardsPeers() {
		return nil
	}
	return g.check(ctx, address, &g.peers, func(ip netip.Addr) error {
		return status.Errorf(codes.Unavailable, "%s is neither in --join nor the address of a member: if a member has "+
			"moved there, correct its peer URL with `member update`; if that needs a quorum, or if it has joined "+
			"while the refusing member was down, add it to --join there; if addresses are translated between the "+
			"machines, start all of them with the same --join-token-file", ip)
	})
}

func (g *Guard) guardsPeers() bool { return g.Settings.Joins() && !g.Settings.RequiresPeerCerts() }

// MayJoin reports whether a machine that asks for it may become a member. The caller has checked its secret, if the
// cluster has one. Unlike CheckPeer, MayJoin also applies without --join, where a policy can admit machines.
func (g *Guard) MayJoin(ctx context.Context, address string) bool {
	ip, isRemote := remote(address)
	return !isRemote || g.Settings.JoinTokenFile != "" || g.Settings.RequiresPeerCerts() || g.own.await(ctx, ip)
}

// Announce logs whom the member will refuse. If the member has run before, it may have served these clients.
func (g *Guard) Announce(hasRun bool) {
	machines := zap.Strings("machines", g.hosts())
	if g.guardsClients() {
		level := zap.InfoLevel
		if hasRun {
			level = zap.WarnLevel
		}
		g.Logger.Log(level, "this cluster has no users, so this member refuses the clients on all but these machines: "+
			g.remedies(), machines)
	}
	if list, _ := g.Settings.Machines(); g.guardsPeers() && !config.AreLocal(list) {
		g.Logger.Info("this member refuses the peers on all but these machines, unless they know the secret of "+
			"--join-token-file", machines)
	}
}
