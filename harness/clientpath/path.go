package clientpath

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/upkeep-kv/upkeep/harness/faults"
	"github.com/upkeep-kv/upkeep/harness/history"
	"github.com/upkeep-kv/upkeep/harness/vclock"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/raftnode/memnet"
)

// Config configures a Path. engine.Settings documents Listen, StrictLeases, LikeEtcd and LongestAdvance.
type Config struct {
	Bubble  *vclock.Bubble
	Network *memnet.Network
	Test    *history.Test
	Faults  *faults.Injector
	// Disturber does the maintenance in the schedule of Faults.
	Disturber Disturber
	// ShowSizes is called before a client reads the sizes of a member.
	ShowSizes func(ctx context.Context, member string)
	// Compacted is called when a member has accepted the compaction of a client.
	Compacted func()

	Listen                 func(number int) (net.Listener, error)
	PortTLS                *tls.Config
	StrictLeases, LikeEtcd bool
	LongestAdvance         time.Duration
	// HangUpTime and ClientTime replace the limits of the waits for clients, unless they are 0.
	HangUpTime, ClientTime time.Duration
}

// Path has the ports of a cluster, and the clients that use them.
type Path struct {
	Config
	Leases   Leases
	Handover Handover

	standIn   *standIn
	shared    *Client // the clients at the main endpoints
	oldTokens oldTokens
	serving   sync.WaitGroup
	replacing atomic.Bool  // see HoldArrivals
	prolonged atomic.Int64 // counts the blocks from beginBlock that have not ended

	// mu also guards all ports and endpoints. It may be locked while standIn.mu is held.
	mu struct {
		sync.Mutex
		closed bool
		ports  map[int]*Port
		links  map[*link]*endpoint
		// clients contains the clients with endpoints of their own, by their hosts. added also counts former ones.
		clients map[string]*Client
		added   int
	}
}

// New returns a path without ports.
func New(c Config) *Path {
	c.HangUpTime = cmp.Or(c.HangUpTime, hangUpTime)
	c.LongestAdvance = cmp.Or(c.LongestAdvance, time.Minute)
	p := &Path{Config: c, shared: &Client{name: "client", host: outsideHost, keep: verbs.KeepStreamed}}
	p.mu.ports, p.mu.links, p.mu.clients = map[int]*Port{}, map[*link]*endpoint{}, map[string]*Client{}
	p.Leases.test, p.Leases.strict, p.Leases.shared = c.Test, c.StrictLeases, p.shared
	p.Leases.clear()
	p.standIn = newStandIn(c, &p.Leases)
	p.Leases.standIn = p.standIn
	return p
}

// Open opens the port for the member with the given number and name, unless it is open.
func (p *Path) Open(number int, name string) (err error) {
	if p.Port(number) != nil {
		return nil
	}
	port := &Port{path: p, number: number, name: name}
	port.main = endpoint{to: port, from: p.shared}
	if p.Listen != nil {
		if port.main.Listener, err = p.Listen(number); err != nil {
			return err
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.ports[number] = port
	return nil
}

// Port returns the port with the given number, or nil.
func (p *Path) Port(number int) *Port {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.ports[number]
}

// Ports returns all ports, in order.
func (p *Path) Ports() []*Port {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.SortedFunc(maps.Values(p.mu.ports), func(a, b *Port) int { return a.number - b.number })
}

// CloseAfter closes the ports with higher numbers than last.
func (p *Path) CloseAfter(last int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for number, port := range p.mu.ports {
		if number > last {
			port.main.Close()
			delete(p.mu.ports, number)
		}
	}
}

func (p *Path) endpointsLocked() (all []*endpoint) {
	for _, port := range p.mu.ports {
		all = append(all, &port.main)
	}
	for _, c := range p.mu.clients {
		all = append(all, c.endpoints...)
	}
	return all
}

// Serve accepts clients at the endpoints that do not accept them yet. Call it outside of the bubble.
func (p *Path) Serve() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, e := range p.endpointsLocked() {
		if e.Listener != nil && e.to.member != nil && !e.served {
			p.serveLocked(e)
		}
	}
}

func (p *Path) serveLocked(e *endpoint) {
	listener := e.Listener
	e.served = true
	p.serving.Go(func() { p.accept(listener, e) })
}

// accept serves an endpoint until it is closed.
func (p *Path) accept(listener net.Listener, e *endpoint) {
	for {
		tcp, err := listener.Accept()
		if err != nil {
			return
		}
		vclock.Await(context.Background(), time.Hour, func() bool { return !p.replacing.Load() })
		if l := newLink(e, tcp); p.enter(e, l) {
			p.serving.Go(func() {
				defer p.leave(l)
				l.carry()
			})
		}
	}
}

// HoldArrivals makes new connections wait until the returned function is called. A client that is refused would not try
// again for a second.
func (p *Path) HoldArrivals() (release func()) {
	p.replacing.Store(true)
	return func() { p.replacing.Store(false) }
}

// enter registers a connection, or closes it if the member is stopped or the client is locked out.
func (p *Path) enter(e *endpoint, l *link) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.closed || e.to.down.Load() || !e.to.member.Accepts() || e.from.lockedOut() {
		l.reset()
		return false
	}
	p.mu.links[l] = e
	return true
}

func (p *Path) leave(l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.mu.links, l)
}

// linkAt returns the link that a member knows under an address, or nil.
func (p *Path) linkAt(address string) *link {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.mu.links {
		if l.address() == address {
			return l
		}
	}
	return nil
}

// Close closes all ports and connections, and ends the renewal of leases. Call it outside of the bubble.
func (p *Path) Close() (err error) {
	p.mu.Lock()
	p.mu.closed = true
	for _, e := range p.endpointsLocked() {
		err = errors.Join(err, e.Close())
	}
	for l := range p.mu.links {
		l.tcp.Close()
	}
	p.mu.Unlock()
	p.serving.Wait()
	p.Bubble.Run(p.standIn.shutDown)
	return err
}
