package engine

import (
	"context"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/upkeep-kv/upkeep/harness/clientpath"
	"github.com/upkeep-kv/upkeep/harness/faults"
	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

func addClient(c *Cluster, _ context.Context, command verbs.Command) (string, error) {
	var ports []*clientpath.Port
	for _, m := range c.fleet.All() {
		ports = append(ports, c.path.Port(m.Number))
	}
	return c.path.AddClient(command.Name, command.Keep, ports)
}

// holder returns the pair of a key, or of the holder of a lock.
func holder(ctx context.Context, f *fleet.Fleet, key string) (*mvccpb.KeyValue, error) {
	pair, err := f.Holder(ctx, key)
	if pair == nil && err == nil {
		err = notFound("there is no key %q, and none that begins with %q", key, strings.TrimSuffix(key, "/")+"/")
	}
	return pair, err
}

// harm executes a command that names a client, or the owner of a key.
func harm(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
	if command.Client != "" {
		client, err := c.path.Named(command.Client)
		if err != nil {
			return "", err
		}
		return c.path.Harm(command, client, 0)
	}
	pair, err := holder(ctx, c.fleet, command.Owner)
	if err != nil {
		return "", err
	} else if pair.Lease == 0 {
		return "", verbs.Conflict("the key %q has no lease, so its owner is unknown; name the client instead", pair.Key)
	}
	return c.path.Harm(command, c.path.Leases.OwnerOf(pair.Lease), pair.Lease)
}

func fail(c *Cluster, _ context.Context, command verbs.Command) (string, error) {
	var from faults.Client
	var err error
	if command.Member != 0 {
		_, err = memberOf(c.fleet, command.Member)
	}
	if err == nil && command.Client != "" {
		from, err = c.path.Named(command.Client)
	}
	if err != nil {
		return "", err
	}
	if command.What == verbs.Blocked && !c.bubble.RealTime() && !c.settings.LikeEtcd {
		return "", verbs.Impossible("fail: only with --like etcd does a defragmentation block its member")
	}
	if c.settings.Listen == nil && len(c.path.Clients()) == 0 {
		return "", verbs.Conflict("clients reach these processes directly, so they cannot suffer faults; " +
			"get endpoints with the command client")
	}
	return c.path.Faults.Order(command, from)
}

func heal(c *Cluster, _ context.Context, _ verbs.Command) (string, error) {
	c.path.Heal()
	c.fleet.Heal()
	return "the network has no faults", nil
}
