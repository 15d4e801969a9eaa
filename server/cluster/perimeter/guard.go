package perimeter

import (
	"context"
	"maps"
	"net/netip"
	"sync"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// callPatience is how long a call from an unknown address waits for its verdict. Members allow 2 s for an answer.
const callPatience = 1500 * time.Millisecond

// Config contains the settings of a Guard.
type Config struct {
	ID       uint64
	Settings *config.Config
	Cluster  *membership.Cluster
	// Contacts are the peer URLs of the members according to another source. They count while Cluster lacks ID.
	Contacts []string
	// HasUsers reports whether authentication is enabled. It may be nil if Cluster is empty and no clients are served.
	HasUsers func() bool
	// Lookup returns the addresses of a host name. It returns when ctx ends.
	Lookup    func(ctx context.Context, host string) ([]netip.Addr, error)
	Transport *transport.Transport
	Logger    *zap.Logger
}

// Guard checks where calls come from. Its methods may be called concurrently, while Run is running.
//
// An address is "host:port" or a bare host. Anything but an IP address, such as a Unix socket, is on this machine.
type Guard struct {
	Config
	machines       machines
	own            *addresses
	dialback       *dialback
	clients, peers refusals

	mu struct {
		sync.Mutex
		proved  map[uint64]netip.Addr    // see Proved
		refused map[uint64]refusedMember // see PeerRefusals
	}
}

// New returns a Guard.
func New(c Config) *Guard {
	g := &Guard{Config: c}
	g.machines = machines{&g.Config}
	g.own = newAddresses(func() []string { return append(g.hosts(), g.localHosts()...) }, c.Lookup)
	g.dialback = newDialback(g.machines, c.Transport, g.own)
	g.mu.proved = map[uint64]netip.Addr{}
	g.mu.refused = map[uint64]refusedMember{}
	return g
}

// Run follows the addresses and the passes of the cluster's machines until ctx ends.
func (g *Guard) Run(ctx context.Context) {
	var callingBack sync.WaitGroup
	callingBack.Go(func() { g.dialback.run(ctx) })
	g.own.run(ctx)
	callingBack.Wait()
}

// Proved records that a member has proved the secret from an address. It may have moved to one that no list leads to.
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
func (g *Guard) hosts() []string {
	g.mu.Lock()
	proved := maps.Clone(g.mu.proved)
	g.mu.Unlock()
	var ips []string
	for id, ip := range proved {
		if !g.Cluster.IsRemoved(id) {
			ips = append(ips, ip.String())
		}
	}
	return sortedSet(ips, hostsOf(g.machines.namedURLs()...), hostsOf(g.machines.memberURLs()...))
}

// localHosts returns the addresses of this machine. Those of a container do not count, because an engine without root
// may forward the connections to a published port from such an address.
func (g *Guard) localHosts() []string {
	if g.Settings.InContainer {
		return nil
	}
	return interfaceAddresses()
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

// refuse records the refusal of a call, and returns it. If the call has ended, it was not judged.
func (g *Guard) refuse(call context.Context, ip netip.Addr, port *refusals, refusal error) error {
	if call.Err() != nil {
		return status.FromContextError(call.Err()).Err()
	}
	if port.note(ip) {
		g.Logger.Warn("refused a call from another machine", zap.Stringer("from", ip),
			zap.String("reason", status.Convert(refusal).Message()))
	}
	return refusal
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
	if list, _ := g.Settings.Machines(); g.Settings.Joins() && g.guardsPeers() && !config.AreLocal(list) {
		g.Logger.Info("this member refuses the peers on all but these machines, unless they know the secret of "+
			"--join-token-file", machines)
	}
}
