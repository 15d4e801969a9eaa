package clientpath

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/internal/tcpport"
)

// Client is a client outside of the bubble. One that has asked for endpoints of its own can be told from all others,
// whichever library it uses. The clients at the main endpoints count as one.
type Client struct {
	name string
	host string // the address that members see
	// keep says which leases of the client survive when time passes. It is one of verbs.Keeps.
	keep      string
	endpoints []*endpoint
	addresses []string // of the endpoints

	// A client that is disconnected is also isolated.
	crashed, isolated, disconnected atomic.Bool
	// streams counts the open streams of renewals.
	streams atomic.Int64
	logins  logins
}

// maxClients limits the clients with endpoints of their own, because each has an open file for each member.
const maxClients = 200

// Name implements faults.Client.
func (c *Client) Name() string { return c.name }

func (c *Client) isShared() bool { return c.host == outsideHost }

func (c *Client) closeEndpoints() {
	for _, e := range c.endpoints {
		e.Close()
	}
}

func (c *Client) lockedOut() bool { return c.crashed.Load() || c.disconnected.Load() }

// clientAt returns the client from which a connection with the given address comes, or nil if it comes from inside the
// bubble.
func (p *Path) clientAt(address string) *Client {
	host, _, _ := net.SplitHostPort(address) // on an error, host is "" and no client matches
	if host == outsideHost {
		return p.shared
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.clients[host]
}

// Named returns the client with the given name or endpoint. Of several with the same name, it returns the one that has
// not crashed.
func (p *Path) Named(name string) (found *Client, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var names []string
	for _, c := range p.mu.clients {
		if (c.name == name || slices.Contains(c.addresses, name)) && (found == nil || found.crashed.Load()) {
			found = c
		}
		names = append(names, c.name)
	}
	if found != nil {
		return found, nil
	}
	hint := "the command client gives a client a name and endpoints of its own"
	if slices.Sort(names); len(names) > 0 {
		hint = "the clients are " + strings.Join(slices.Compact(names), ", ")
	}
	return nil, &verbs.Error{
		Code: http.StatusNotFound, Message: fmt.Sprintf("there is no client %q; %s", name, hint),
	}
}

// AddClient opens endpoints for one client, and returns them, separated by commas.
func (p *Path) AddClient(name, keep string, ports []*Port) (string, error) {
	if c, err := p.Named(name); err == nil && !c.crashed.Load() {
		if keep != "" && keep != c.keep {
			return "", verbs.Conflict("the client %s exists with keep=%s; choose another name", c.name, c.keep)
		}
		return strings.Join(c.addresses, ","), nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.mu.clients) == maxClients {
		return "", verbs.Conflict("%d clients have endpoints of their own; use the same endpoints again, or send reset",
			maxClients)
	}
	p.mu.added++
	c := &Client{host: fmt.Sprint(outsideHost, "-", p.mu.added), keep: cmp.Or(keep, verbs.KeepStreamed)}
	c.name = cmp.Or(name, fmt.Sprint("#", len(p.mu.clients)+1))
	for _, port := range ports {
		l, err := tcpport.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			c.closeEndpoints()
			return "", verbs.Conflict("the client %s gets no port: %v", c.name, err)
		}
		c.endpoints = append(c.endpoints, &endpoint{Listener: l, to: port, from: c})
		c.addresses = append(c.addresses, l.Addr().String())
	}
	p.mu.clients[c.host] = c
	return strings.Join(c.addresses, ","), nil
}

// lockOut ends the connections of a client, and sets the flag that refuses further ones.
func (p *Path) lockOut(c *Client, flag *atomic.Bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	flag.Store(true)
	for l, e := range p.mu.links {
		if e.from == c {
			l.reset()
		}
	}
}

// Clients returns the clients that have endpoints of their own.
func (p *Path) Clients() []*Client {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Values(p.mu.clients))
}

// Harm executes the command "crash", "isolate" or "disconnect" on a client, and returns the answer. If the command
// names the client as the owner of a key, lease is the lease of this key.
func (p *Path) Harm(command verbs.Command, c *Client, lease int64) (string, error) {
	defer p.standIn.review()
	switch {
	case c.crashed.Load():
		return "", verbs.Conflict("the client %s has already crashed", c.name)
	case command.Verb == "crash" && c.isShared(): // the connections may also serve clients that must continue
		p.Leases.setFate(lease, crashed)
		return fmt.Sprintf("lease %x is no longer renewed; its client has no endpoints of its own, "+
			"so its connections stay open", lease), nil
	case command.Verb == "crash":
		p.lockOut(c, &c.crashed)
		return "the client " + c.name +
			" has crashed: its connections have ended, and its leases are no longer renewed", nil
	case c.isShared():
		return "", verbs.Conflict("the owner of %q shares its endpoints with other clients; "+
			"get endpoints for it with the command client", command.Owner)
	case command.Verb == "disconnect" && c.disconnected.Load():
		return "", verbs.Conflict("the client %s is already disconnected", c.name)
	case command.Verb == "disconnect":
		c.isolated.Store(true)
		p.standIn.cutOff(c)
		p.standIn.streamsEnded(true, func(stream *call) bool { return stream.from == c })
		p.lockOut(c, &c.disconnected)
		return "the connections of the client " + c.name + " have ended, and new ones are refused until heal", nil
	case c.isolated.Swap(true):
		return "", verbs.Conflict("the client %s is already isolated", c.name)
	}
	p.standIn.cutOff(c)
	p.Network.Isolate(c.host)
	return "the connections of the client " + c.name + " hang until heal, and its leases are not renewed", nil
}

// Heal ends all faults between clients and members.
func (p *Path) Heal() {
	p.Faults.Heal()
	p.standIn.reconnecting()
	defer p.standIn.review()
	for _, c := range p.Clients() {
		c.isolated.Store(false)
		c.disconnected.Store(false)
		p.Network.Rejoin(c.host)
	}
}

// Reset ends all faults, forgets all leases, and closes the endpoints and the connections of all clients that have
// their own. A client that an earlier test has left running can then not disturb the next test.
func (p *Path) Reset() {
	for _, c := range p.Clients() {
		p.lockOut(c, &c.crashed)
		p.oldTokens.takeFrom(&c.logins)
	}
	p.Faults.Heal()
	p.Leases.clear()
	p.oldTokens.takeFrom(&p.shared.logins)
	p.standIn.forget()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.mu.clients {
		c.closeEndpoints()
	}
	clear(p.mu.clients)
}
