package cluster

import (
	"context"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/fleet"
)

// group is the fleet.Group of a cluster. Unlike a fleet.Fleet, it knows partitions with any sides.
type group struct {
	c *Cluster
	// client returns the client for the requests of the operator.
	client func() *clientv3.Client
}

func (g group) Connected() []*fleet.Member                    { return cores(g.c.connected()) }
func (g group) Leader(context.Context) (*fleet.Member, error) { return g.c.Leader().core, nil }
func (g group) ClientBesides(*fleet.Member) *clientv3.Client  { return g.client() }

func (g group) Wait(_ context.Context, problem string, condition func() bool) error {
	if !g.c.eventually(g.c.options.patience, condition) {
		return fmt.Errorf("%s after %v", problem, g.c.options.patience)
	}
	g.c.settle()
	return nil
}

func cores(members []*Member) (out []*fleet.Member) {
	for _, m := range members {
		out = append(out, m.core)
	}
	return out
}

// operation is the work of an operator.
type operation func(fleet.Operator, context.Context) error

// operate fails the test if an operation fails. what describes the operation.
func (c *Cluster) operate(what string, do operation) {
	c.t.Helper()
	c.operateWith(c.writer, what, do)
}

// change is like operate, for a change of the members.
func (c *Cluster) change(what string, do operation) {
	c.t.Helper()
	c.mustHaveQuorum(what)
	c.operateWith(c.Leader().Client, what, do)
}

func (c *Cluster) operateWith(client func() *clientv3.Client, what string, do operation) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*c.options.patience) // for a wait and a request
	defer cancel()
	if err := do(fleet.Operator{Group: group{c, client}, Retry: c.options.patience}, ctx); err != nil {
		c.t.Fatalf("cluster: %s: %v\n%s", what, err, c.describe())
	}
}
