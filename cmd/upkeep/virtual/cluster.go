package virtual

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/recording"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/memnet"
	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/tlsconfig"
	"github.com/upkeep-kv/upkeep/server/tracing"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// Settings configures a cluster.
type Settings struct {
	Members int
	// Listen opens the port at which clients reach the member with the given number. The first member has number 1.
	Listen func(number int) (net.Listener, error)
	// Speed is the number of virtual seconds per second.
	Speed float64
	// StrictLeases turns off the automatic renewal of leases. If virtual time passes faster than real time, leases then expire although
	// their clients are connected.
	StrictLeases bool
	// Configure changes the configuration of every member. It may be nil.
	Configure func(*config.Config)
	// MemberTLS and ClientTLS enable TLS. The certificate of the members must contain their addresses in the bubble: 127.0.1.1,
	// 127.0.1.2 and so on.
	MemberTLS tlsconfig.Settings
	ClientTLS *tls.Config
	// Logger receives the logs of the members; nil discards them.
	Logger *zap.Logger
	// DataDir is an existing directory. Close does not delete it.
	DataDir string
	// RecordDir is the directory in which the command "timeline" saves the recording as a page. If it is empty, no page is saved.
	RecordDir string
	// Seed determines which requests are among the share that the command "fail" affects.
	Seed uint64
	// Schedule lists faults that each test suffers.
	Schedule Schedule
	// Requested is called for each request that a schedule can affect, with its number in the test. It may be nil.
	Requested func(number int, write bool)
}

// Cluster is a cluster in virtual time. Its methods may be called concurrently.
type Cluster struct {
	settings Settings
	bubble   *bubble
	// turn is a lock that a command holds while it runs. It is a channel, so that a caller can stop waiting when its context ends.
	turn chan struct{}

	// ports contains the ports of the members and the open connections of clients outside of the bubble.
	ports struct {
		sync.Mutex
		closed bool
		byName map[string]*port
		links  map[*link]*entrance
		// programs contains the programs with endpoints of their own, by their hosts. added counts all that there have been.
		programs map[string]*program
		added    int
	}
	serving sync.WaitGroup
	shared  *program // the clients at the ports of the members

	// The following fields are used inside the bubble. Those that only commands use need no lock, because only one command runs at a time.
	reporter reporter
	cluster  *cluster.Cluster
	leases   leases
	ledger   ledger
	injector injector
	requests atomic.Int64       // counts the requests since the last reset, for the schedule
	end      context.CancelFunc // ends the leases' goroutines
	faults   faults
	roles    verbs.Roles
	oldData  string // data directory of replaced members, until it is deleted
	beats    heartbeats

	timeline  timeline
	chronicle chronicle
	changes   changes

	recording *recording.Recorder
	post      *post
	election  atomic.Int64 // the election timeout of the members, in nanoseconds
}

// port is the port of a member for clients outside of the bubble.
type port struct {
	entrance
	member  *cluster.Member
	network *memnet.Network
	// down is set while the member is stopped. Connections of clients are then refused.
	down bool
}

const (
	// The election timeout is the default. The heartbeat interval is twice the default, so that the command "advance" has less work. That
	// is safe, because a busy machine does not delay heartbeats in virtual time.
	heartbeat = 200 * time.Millisecond
	election  = time.Second
	// shortestLease is the shortest TTL of a lease. It is the same as in a cluster with default settings.
	shortestLease = 1500 * time.Millisecond
)

// openLeases prepares the renewal of leases.
func (c *Cluster) openLeases() {
	c.leases.ctx, c.end = context.WithCancel(context.Background())
	c.leases.strict = c.settings.StrictLeases
	c.leases.frozen = func() bool { return c.bubble.speed.Load() == 0 }
	c.leases.mu.abandoned = map[int64]bool{}
	c.leases.mu.byID, c.leases.mu.conns, c.leases.mu.down = map[int64]*renewedLease{}, map[string]*conn{}, map[string]bool{}
	r := renewal{turn: make(chan struct{}, 1), open: c.openRenewal}
	c.leases.renew = r.renew
}

// renewer returns the member that is most likely to answer a renewal, or nil if all members are stopped or paused. That is the leader, unless
// it is cut off. Every other member has to forward the renewal, over links that may be slow.
func (c *Cluster) renewer() (best *cluster.Member) {
	c.ports.Lock()
	defer c.ports.Unlock()
	bestRank := 0
	for _, p := range c.ports.byName { // in random order, so that the next attempt may choose another member
		if p.member == nil || p.down || c.faults.paused.has(p.member) {
			continue
		}
		rank := 2
		if s := p.member.Server(); s == nil || c.faults.cut.has(p.member) {
			rank = 1
		} else if s.Leader() == s.ID() {
			rank = 3
		}
		if rank > bestRank {
			best, bestRank = p.member, rank
		}
	}
	return best
}

// openRenewal opens a stream for the renewal of leases.
func (c *Cluster) openRenewal(ctx context.Context) (pb.Lease_LeaseKeepAliveClient, error) {
	m := c.renewer()
	if m == nil {
		return nil, errors.New("every member is stopped or paused")
	}
	client := m.NewClient()
	context.AfterFunc(ctx, func() { client.Close() })
	return pb.NewLeaseClient(client.ActiveConnection()).LeaseKeepAlive(ctx)
}

var _ verbs.Cluster = (*Cluster)(nil)

// Start starts a cluster and returns once all members serve clients.
func Start(s Settings) (*Cluster, error) {
	if s.Logger == nil {
		s.Logger = zap.NewNop()
	}
	c := &Cluster{settings: s, turn: make(chan struct{}, 1)}
	c.reporter.dir = s.DataDir
	c.recording = recording.New()
	c.post = newPost(c.recording)
	c.ports.byName, c.ports.links, c.ports.programs = map[string]*port{}, map[*link]*entrance{}, map[string]*program{}
	c.shared = &program{name: "client", host: outsideHost, keep: verbs.KeepStreamed}
	c.ledger.clear()
	c.injector.watches = map[*watchStream]bool{}
	c.changes.timeline, c.chronicle.members = &c.timeline, map[int]*memberChronicle{}
	for number := 1; number <= s.Members; number++ {
		if err := c.listen(number); err != nil {
			return nil, errors.Join(err, c.closePorts())
		}
	}
	c.bubble = startBubble(s.Speed, func(*bubble) { c.beats.init(); c.openLeases() })
	if err := c.try(func() { c.found(); c.beginTest() }); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	c.serve()
	return c, nil
}

// try runs f in the bubble, while virtual time passes as fast as possible. It returns the failures that package tests/cluster has reported.
func (c *Cluster) try(f func()) (err error) {
	c.bubble.run(func() { err = c.reporter.try(f) })
	return err
}

// found starts a new cluster in the bubble. Its members do not use --join: while a test advances the time by hours, the cluster would replace
// the members that the test has stopped.
func (c *Cluster) found() {
	options := []cluster.Option{
		cluster.Members(c.settings.Members), cluster.FirstNumber(1), cluster.Logger(c.settings.Logger),
		cluster.ClientListener(func(l net.Listener) net.Listener { return patient{l} }),
		cluster.Heartbeat(heartbeat), cluster.Configure(c.configure), cluster.Ticker(c.beats.ticker),
		cluster.Events(func(m *cluster.Member, e raftnode.Event) {
			c.post.observe(numberOf(m), e)
			c.chronicleEvent(numberOf(m), e)
		}),
		cluster.Transport(func(m *cluster.Member, t raftnode.Transport) raftnode.Transport {
			return sender{t, c.post, numberOf(m)}
		}),
		cluster.Clients(server.Clients{OpenTracer: func(t tracing.Config) (tracing.Tracer, error) {
			return observer{c, t.InstanceID}, nil
		}}),
	}
	if c.settings.ClientTLS != nil {
		options = append(options, cluster.TLS(c.settings.MemberTLS, c.settings.ClientTLS))
	}
	c.recording.ForgetMembers(func(int) bool { return true })
	c.post.heal()
	c.injector.heal()
	c.faults.clear()
	c.cluster = cluster.Start(&c.reporter, options...)
	for _, m := range c.cluster.Members() {
		c.connect(m)
	}
}

// connect makes a member reachable at its port, for clients outside of the bubble.
func (c *Cluster) connect(m *cluster.Member) {
	c.ports.Lock()
	defer c.ports.Unlock()
	p := c.ports.byName[m.Name]
	p.member, p.network, p.down = m, c.cluster.Network(), false
}

// dial connects to a member on behalf of a client outside of the bubble.
func (c *Cluster) dial(ctx context.Context, e *entrance) (net.Conn, error) {
	c.ports.Lock()
	network, member := e.to.network, e.to.member
	c.ports.Unlock()
	return network.Host(e.from.host).Dial(ctx, net.JoinHostPort(member.Host, "2379"))
}

// configure sets the configuration of a member. It is called at each start of the member.
func (c *Cluster) configure(cfg *config.Config) {
	cfg.HeartbeatInterval, cfg.ElectionTimeout, cfg.ShortestLease = heartbeat, election, shortestLease
	if c.settings.Configure != nil {
		c.settings.Configure(cfg)
	}
	c.election.Store(int64(cfg.ElectionTimeout))
	cfg.AdvertiseClientURLs = []url.URL{*c.clientURL(cfg.Name)}
	// Clients send and answer gRPC pings in real time, so limits in virtual time would be wrong for them.
	cfg.GRPCKeepAliveInterval, cfg.GRPCKeepAliveMinTime = 0, 0
	// The observer is installed as the member's tracer. If a call comes from a command, the observer makes it appear to have a client
	// certificate, so the member must accept client certificates.
	cfg.Tracing.Enabled, cfg.Tracing.InstanceID = true, cfg.Name
	cfg.ClientTLS.ClientCertAuth = true
}

func (c *Cluster) clientURL(name string) *url.URL {
	c.ports.Lock()
	defer c.ports.Unlock()
	scheme := "http"
	if c.settings.ClientTLS != nil {
		scheme = "https"
	}
	return &url.URL{Scheme: scheme, Host: c.ports.byName[name].Addr().String()}
}

// Endpoints returns the addresses of the founding members.
func (c *Cluster) Endpoints() []string {
	var out []string
	for number := 1; number <= c.settings.Members; number++ {
		out = append(out, c.clientURL(nameOf(number)).Host)
	}
	return out
}

func nameOf(number int) string { return fmt.Sprint("m", number) }

// numberOf returns the number of a member, which is in its name.
func numberOf(m *cluster.Member) int {
	number, _ := strconv.Atoi(strings.TrimPrefix(m.Name, "m"))
	return number
}

// listen opens the port of a member.
func (c *Cluster) listen(number int) error {
	l, err := c.settings.Listen(number)
	if err != nil {
		return err
	}
	c.ports.Lock()
	defer c.ports.Unlock()
	p := &port{}
	p.entrance = entrance{Listener: l, to: p, from: c.shared}
	c.ports.byName[nameOf(number)] = p
	return nil
}

// serve accepts clients at the ports that do not accept them yet. Call it outside of the bubble.
func (c *Cluster) serve() {
	c.ports.Lock()
	defer c.ports.Unlock()
	var all []*entrance
	for _, p := range c.ports.byName {
		all = append(all, &p.entrance)
	}
	for _, p := range c.ports.programs {
		all = append(all, p.entrances...)
	}
	for _, e := range all {
		if e.to.member != nil && !e.served {
			e.served = true
			c.serving.Go(func() { c.accept(e) })
		}
	}
}

// accept serves an entrance until it is closed.
func (c *Cluster) accept(e *entrance) {
	for {
		tcp, err := e.Accept()
		if err != nil {
			return
		}
		if l := newLink(c.bubble, &c.leases, tcp); c.enter(e, l) {
			c.serving.Go(func() {
				defer c.leave(l)
				l.carry(func(ctx context.Context) (net.Conn, error) { return c.dial(ctx, e) })
			})
		}
	}
}

// enter registers a connection, or closes it if the member is stopped or the client has crashed.
func (c *Cluster) enter(e *entrance, l *link) bool {
	c.ports.Lock()
	defer c.ports.Unlock()
	if c.ports.closed || e.to.down || e.from.crashed.Load() {
		l.reset()
		return false
	}
	c.ports.links[l] = e
	return true
}

func (c *Cluster) leave(l *link) {
	c.ports.Lock()
	defer c.ports.Unlock()
	delete(c.ports.links, l)
}

// setDown records whether a member is stopped.
func (c *Cluster) setDown(m *cluster.Member, down bool) {
	c.leases.setDown(m.Name, down)
	c.ports.Lock()
	defer c.ports.Unlock()
	c.ports.byName[m.Name].down = down
}

func (c *Cluster) closePorts() error {
	c.ports.Lock()
	defer c.ports.Unlock()
	c.ports.closed = true
	var errs []error
	for _, p := range c.ports.byName {
		errs = append(errs, p.Close())
	}
	for _, p := range c.ports.programs {
		p.closeEntrances()
	}
	for l := range c.ports.links {
		l.tcp.Close()
	}
	return errors.Join(errs...)
}

// Close disconnects all clients and ends all members at once.
func (c *Cluster) Close() error {
	// Wait for the running command. Close never releases this lock, so no other command can start.
	c.turn <- struct{}{}
	err := c.closePorts()
	c.serving.Wait()
	err = errors.Join(err, c.try(func() {
		if c.cluster != nil {
			c.killAll()
		}
		c.end()
	}))
	c.bubble.stop()
	return err
}

// killAll ends all members.
func (c *Cluster) killAll() {
	for _, m := range c.cluster.Members() {
		if m.Running() {
			m.Kill()
		}
	}
}
