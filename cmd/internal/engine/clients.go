package engine

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/internal/faults"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
)

// program is a client outside of the bubble. A program that has asked for endpoints of its own can be told from all others, whichever library
// it uses. The clients at the ports of the members count as one program.
type program struct {
	name string
	host string // the address that members see
	// keep says which leases of the program survive when time passes. It is one of verbs.Keeps.
	keep      string
	entrances []*entrance
	endpoints []string // their addresses

	// A program that is disconnected is also isolated.
	crashed, isolated, disconnected atomic.Bool
	// streams counts the open streams of renewals.
	streams atomic.Int64
}

// maxPrograms limits the programs with endpoints of their own, because each has an open file for each member.
const maxPrograms = 200

// Name implements faults.Client.
func (p *program) Name() string { return p.name }

func (p *program) isShared() bool { return p.host == outsideHost }

func (p *program) closeEntrances() {
	for _, e := range p.entrances {
		e.Close()
	}
}

// programAt returns the program from which a connection with the given address comes, or nil if it comes from inside the bubble.
func (c *Cluster) programAt(address string) *program {
	host, _, _ := net.SplitHostPort(address) // on an error, host is "" and no program matches
	if host == outsideHost {
		return c.shared
	}
	c.ports.Lock()
	defer c.ports.Unlock()
	return c.ports.programs[host]
}

// programNamed returns the program with the given name or endpoint. Of several with the same name, it returns the one that has not crashed.
func (c *Cluster) programNamed(name string) (found *program, err error) {
	c.ports.Lock()
	defer c.ports.Unlock()
	var names []string
	for _, p := range c.ports.programs {
		if (p.name == name || slices.Contains(p.endpoints, name)) && (found == nil || found.crashed.Load()) {
			found = p
		}
		names = append(names, p.name)
	}
	if found != nil {
		return found, nil
	}
	hint := "the command client gives a client a name and endpoints of its own"
	if slices.Sort(names); len(names) > 0 {
		hint = "the clients are " + strings.Join(slices.Compact(names), ", ")
	}
	return nil, &verbs.Error{Code: http.StatusNotFound, Message: fmt.Sprintf("there is no client %q; %s", name, hint)}
}

// addProgram opens endpoints for one client, and returns them, separated by commas.
func (c *Cluster) addProgram(_ context.Context, command verbs.Command) (string, error) {
	if p, err := c.programNamed(command.Name); err == nil && !p.crashed.Load() {
		if command.Keep != "" && command.Keep != p.keep {
			return "", verbs.Conflict("the client %s exists with keep=%s; choose another name", p.name, p.keep)
		}
		return strings.Join(p.endpoints, ","), nil
	}
	c.ports.Lock()
	defer c.ports.Unlock()
	if len(c.ports.programs) == maxPrograms {
		return "", verbs.Conflict("%d clients have endpoints of their own; use the same endpoints again, or send reset", maxPrograms)
	}
	c.ports.added++
	p := &program{name: command.Name, host: fmt.Sprint(outsideHost, "-", c.ports.added), keep: cmp.Or(command.Keep, verbs.KeepStreamed)}
	p.name = cmp.Or(p.name, fmt.Sprint("#", len(c.ports.programs)+1))
	for _, m := range c.members() {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			p.closeEntrances()
			return "", verbs.Conflict("the client %s gets no port: %v", p.name, err)
		}
		p.entrances = append(p.entrances, &entrance{Listener: l, to: c.ports.byName[m.name], from: p})
		p.endpoints = append(p.endpoints, l.Addr().String())
	}
	c.ports.programs[p.host] = p
	return strings.Join(p.endpoints, ","), nil
}

// holder returns the pair of a key. If the key does not exist, it returns the oldest pair below it: locks and elections have a key for each
// contender, and the oldest one belongs to the holder.
func (c *Cluster) holder(ctx context.Context, key string) (*mvccpb.KeyValue, error) {
	leader, err := c.leaderOfMajority(ctx)
	if err != nil {
		return nil, err
	}
	client := leader.Client()
	if leader.blocked() {
		client = c.client()
	}
	ctx, cancel := context.WithTimeout(ctx, longestChange)
	defer cancel()
	below := strings.TrimSuffix(key, "/") + "/"
	for _, get := range []clientv3.Op{clientv3.OpGet(key), clientv3.OpGet(below, clientv3.WithFirstCreate()...)} {
		response, err := client.Do(ctx, get)
		if err != nil {
			return nil, verbs.Conflict("reading %q: %v", key, err)
		}
		if pairs := response.Get().Kvs; len(pairs) > 0 {
			return pairs[0], nil
		}
	}
	return nil, &verbs.Error{Code: http.StatusNotFound, Message: fmt.Sprintf("there is no key %q, and none that begins with %q", key, below)}
}

// target returns the program that a command names. If the command names it as the owner of a key, target also returns the lease of this key.
func (c *Cluster) target(ctx context.Context, command verbs.Command) (p *program, lease int64, err error) {
	if command.Client != "" {
		p, err = c.programNamed(command.Client)
	} else {
		var pair *mvccpb.KeyValue
		if pair, err = c.holder(ctx, command.Owner); err != nil {
			return nil, 0, err
		}
		if lease = pair.Lease; lease == 0 {
			return nil, 0, verbs.Conflict("the key %q has no lease, so its owner is unknown; name the client instead", pair.Key)
		}
		p = c.ledger.ownerOf(lease, c.shared)
	}
	if err == nil && p.crashed.Load() {
		err = verbs.Conflict("the client %s has already crashed", p.name)
	}
	return p, lease, err
}

func (c *Cluster) crash(ctx context.Context, command verbs.Command) (string, error) {
	p, lease, err := c.target(ctx, command)
	if err != nil {
		return "", err
	}
	if p.isShared() {
		// The connections may also serve clients that must continue.
		c.leases.abandon(lease)
		return fmt.Sprintf("lease %x is no longer renewed; its client has no endpoints of its own, so its connections stay open", lease), nil
	}
	c.lockOut(p, &p.crashed)
	return fmt.Sprintf("the client %s has crashed: its connections have ended, and its leases are no longer renewed", p.name), nil
}

// lockOut ends the connections of a program, and sets the flag that refuses further ones.
func (c *Cluster) lockOut(p *program, flag *atomic.Bool) {
	c.ports.Lock()
	defer c.ports.Unlock()
	flag.Store(true)
	for l, e := range c.ports.links {
		if e.from == p {
			l.reset()
		}
	}
}

// ownTarget is like target, for commands that need a program with endpoints of its own.
func (c *Cluster) ownTarget(ctx context.Context, command verbs.Command) (*program, error) {
	p, _, err := c.target(ctx, command)
	if err == nil && p.isShared() {
		err = verbs.Conflict("the owner of %q shares its endpoints with other clients; get endpoints for it with the command client", command.Owner)
	}
	return p, err
}

func (c *Cluster) disconnect(ctx context.Context, command verbs.Command) (string, error) {
	p, err := c.ownTarget(ctx, command)
	switch {
	case err != nil:
		return "", err
	case p.disconnected.Load():
		return "", verbs.Conflict("the client %s is already disconnected", p.name)
	}
	p.isolated.Store(true)
	c.lockOut(p, &p.disconnected)
	return fmt.Sprintf("the connections of the client %s have ended, and new ones are refused until heal", p.name), nil
}

func (c *Cluster) isolate(ctx context.Context, command verbs.Command) (string, error) {
	p, err := c.ownTarget(ctx, command)
	switch {
	case err != nil:
		return "", err
	case p.isolated.Swap(true):
		return "", verbs.Conflict("the client %s is already isolated", p.name)
	}
	c.network.Load().Isolate(p.host)
	return fmt.Sprintf("the connections of the client %s hang until heal, and its leases are not renewed", p.name), nil
}

// programs returns the programs that have endpoints of their own.
func (c *Cluster) programs() []*program {
	c.ports.Lock()
	defer c.ports.Unlock()
	return slices.Collect(maps.Values(c.ports.programs))
}

// removePrograms closes the endpoints and the connections of all programs that have their own. A client that an earlier test has left running
// can then not disturb the next test.
func (c *Cluster) removePrograms() {
	for _, p := range c.programs() {
		c.lockOut(p, &p.crashed)
	}
	c.ports.Lock()
	defer c.ports.Unlock()
	for _, p := range c.ports.programs {
		p.closeEntrances()
	}
	clear(c.ports.programs)
}

func (c *Cluster) fail(_ context.Context, command verbs.Command) (string, error) {
	var from faults.Client
	var err error
	if command.Member != 0 {
		_, err = c.member(command.Member)
	}
	if err == nil && command.Client != "" {
		from, err = c.programNamed(command.Client)
	}
	if err != nil {
		return "", err
	}
	if c.settings.Listen == nil && len(c.programs()) == 0 {
		return "", verbs.Conflict("clients reach these processes directly, so they cannot suffer faults; get endpoints with the command client")
	}
	return c.injector.Order(command, from)
}
