package main

import (
	"context"
	"fmt"
	"sync"

	"github.com/dustin/go-humanize"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	// perConnection is the number of watchers on each connection, and also the number of leases.
	perConnection = 10
	crowdLeaseTTL = 600 // seconds; leases are renewed after a third of this time
)

// crowd measures how fast events reach the watchers of --crowd connections. Each connection has ten watchers, of single
// keys or of ranges, and ten leases that are renewed during the measurement.
func (b *bench) crowd(ctx context.Context) error {
	shape := b.fanOut
	shape.watchers, shape.connections = perConnection*shape.crowd, []int{shape.crowd}
	a := shape.mixed()
	a.name = fmt.Sprintf("%s connections, %[2]s watchers, %[2]s leases", humanize.Comma(int64(shape.crowd)), humanize.Comma(int64(shape.watchers)))
	return b.turns(func(_ int, server contender) error {
		c, err := startFresh(ctx, server, b.dir, 1)
		if err != nil {
			return err
		}
		defer c.remove()
		endLeases, err := keepLeases(ctx, c, shape.watchers)
		if err != nil {
			return err
		}
		defer endLeases()
		return b.deliver(ctx, c, &a)
	})
}

// keepLeases grants n leases and renews them until end is called.
func keepLeases(ctx context.Context, c *cluster, n int) (end func(), err error) {
	leases := make([]clientv3.LeaseID, n)
	if err := inParallel(ctx, c, 100, n, func(ctx context.Context, client *clientv3.Client, part int) error {
		granted, err := client.Grant(ctx, crowdLeaseTTL)
		if err == nil {
			leases[part] = granted.ID
		}
		return err
	}); err != nil {
		return nil, err
	}
	clients, closeClients, err := dialMany(c.endpoints, connections(100))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var renewals sync.WaitGroup
	end = func() {
		cancel()
		renewals.Wait()
		closeClients()
	}
	for i, id := range leases {
		renewed, err := clients[i%len(clients)].KeepAlive(ctx, id)
		if err != nil {
			end()
			return nil, err
		}
		renewals.Go(func() {
			for range renewed { // until ctx ends
			}
		})
	}
	return end, nil
}
