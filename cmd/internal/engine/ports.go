package engine

import (
	"context"
	"errors"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/internal/vclock"
	"github.com/upkeep-kv/upkeep/internal/machine"
)

// port is the port of a member for clients outside of the bubble.
type port struct {
	entrance
	name   string
	member *member
	// down is set while the member is stopped. Connections of clients are then refused.
	down bool
}

// dial connects to a member on behalf of a client outside of the bubble.
func (c *Cluster) dial(ctx context.Context, e *entrance) (net.Conn, error) {
	c.ports.Lock()
	host := e.to.member.host
	c.ports.Unlock()
	return c.network.Load().Host(e.from.host).Dial(ctx, net.JoinHostPort(host, strconv.Itoa(machine.ClientPort)))
}

func (c *Cluster) clientURL(name string) *url.URL {
	c.ports.Lock()
	defer c.ports.Unlock()
	scheme := "http"
	if c.settings.ClientTLS != nil {
		scheme = "https"
	}
	p := c.ports.byName[name]
	switch {
	case p == nil: // a reset has just removed the member
		return &url.URL{}
	case p.Listener == nil:
		_, address, _ := strings.Cut(p.member.Place().ClientURL, "://")
		return &url.URL{Scheme: scheme, Host: address}
	}
	return &url.URL{Scheme: scheme, Host: p.Addr().String()}
}

// Endpoints returns the addresses of the founding members.
func (c *Cluster) Endpoints() []string {
	var out []string
	for number := 1; number <= c.settings.Members; number++ {
		out = append(out, c.clientURL(nameOf(number)).Host)
	}
	return out
}

// listen opens the port of a member.
func (c *Cluster) listen(number int) error {
	var l net.Listener
	if c.settings.Listen != nil {
		var err error
		if l, err = c.settings.Listen(number); err != nil {
			return err
		}
	}
	c.ports.Lock()
	defer c.ports.Unlock()
	p := &port{name: nameOf(number)}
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
		if e.Listener != nil && e.to.member != nil && !e.served {
			c.serveLocked(e)
		}
	}
}

func (c *Cluster) serveLocked(e *entrance) {
	listener := e.Listener
	e.served = true
	c.serving.Go(func() { c.accept(listener, e) })
}

// accept serves an entrance until it is closed.
func (c *Cluster) accept(listener net.Listener, e *entrance) {
	for {
		tcp, err := listener.Accept()
		if err != nil {
			return
		}
		await(context.Background(), time.Hour, func() bool { return !c.replacing.Load() })
		if l := newLink(c.bubble, &c.leases, tcp, c.settings.hangUpTime); c.enter(e, l) {
			c.serving.Go(func() {
				defer c.leave(l)
				l.requested = func(ctx context.Context) { c.showSizes(ctx, e.to.name) } // for /metrics
				l.beginCall = func() func() {
					return observer{c, e.to.name}.beginCall(context.Background(), true, vclock.CallTime)
				}
				l.carry(func(ctx context.Context) (net.Conn, error) { return c.dial(ctx, e) })
			})
		}
	}
}

// holdArrivals makes new connections wait until the returned function is called. A client that is refused would not try again for a second.
func (c *Cluster) holdArrivals() (release func()) {
	c.replacing.Store(true)
	return func() { c.replacing.Store(false) }
}

// enter registers a connection, or closes it if the member is stopped or the client is locked out.
func (c *Cluster) enter(e *entrance, l *link) bool {
	c.ports.Lock()
	defer c.ports.Unlock()
	if c.ports.closed || e.to.down || !c.kind.accepts(e.to.member) || e.from.crashed.Load() || e.from.disconnected.Load() {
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
func (c *Cluster) setDown(m *member, down bool) {
	c.leases.setDown(m.name, down)
	c.ports.Lock()
	defer c.ports.Unlock()
	c.ports.byName[m.name].down = down
}

// closePort closes the port of a member that does not belong to the cluster.
func (c *Cluster) closePort(name string) {
	c.ports.Lock()
	defer c.ports.Unlock()
	c.ports.byName[name].Close()
	delete(c.ports.byName, name)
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
