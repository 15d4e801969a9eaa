package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// These constants describe the load of a Kubernetes control plane with about 1,000 nodes and three API servers. The
// requests are those that API servers send.
//
// An object is changed only if the sender knows its current revision. Otherwise, the same transaction returns the
// object, and the sender retries. Nodes report by updating their Lease objects, which causes most of the writes. Events
// expire with etcd leases, each shared by many events. Lists are read in pages, and every API server watches every
// resource.
const (
	apiServers            = 3
	kubernetesCallers     = 100
	kubernetesConnections = 50
	pageKeys              = 500
	eventTTLSeconds       = 3600
	eventsPerLease        = 1000
	eventPrefix           = "/registry/events/"
)

// resource is one kind of object.
type resource struct {
	name    string
	objects int
	bytes   int // size of each object
	// Shares of all requests in percent.
	update, read, list int
	// revisions holds the last known revision of each object. Objects are never deleted.
	revisions []atomic.Int64
}

func resources() []*resource {
	return withRevisions([]*resource{
		{name: "leases", objects: 1000, bytes: 450, update: 50},
		{name: "pods", objects: 10_000, bytes: 4096, update: 12, read: 10, list: 1},
		{name: "nodes", objects: 1000, bytes: 8192, update: 3, read: 4},
		{name: "endpointslices", objects: 2000, bytes: 1024, update: 3, read: 2, list: 1},
		{name: "configmaps", objects: 2000, bytes: 2048, update: 1, read: 3},
	}) // the remaining 10 % are events
}

func withRevisions(all []*resource) []*resource {
	for _, r := range all {
		r.revisions = make([]atomic.Int64, r.objects)
	}
	return all
}

func (r *resource) prefix() string { return "/registry/" + r.name + "/" }

func (r *resource) key(n int) string { return fmt.Sprintf("%sdefault/object-%06d", r.prefix(), n) }

func (b *bench) kubernetes(ctx context.Context) error {
	for _, members := range b.members {
		if err := b.turns(func(_ int, server contender) error { return b.controlPlane(ctx, server, members) }); err != nil {
			return fmt.Errorf("%s: %w", plural(members, "member"), err)
		}
	}
	return nil
}

func (b *bench) controlPlane(ctx context.Context, server contender, members int) error {
	c, err := startFresh(ctx, server, b.dir, members)
	if err != nil {
		return err
	}
	defer c.remove()
	all := resources()
	for _, r := range all {
		if err := r.create(ctx, c); err != nil {
			return err
		}
	}
	row := "kubernetes, " + plural(members, "member")
	watching, err := watchAll(ctx, c, all)
	if err != nil {
		return err
	}
	loop := closedLoop{
		callers: kubernetesCallers, connections: kubernetesConnections, warmup: b.warmup, duration: b.duration,
		request: (&controlPlane{resources: all}).request,
	}
	err = b.repeat(ctx, c, row, loop)
	delays := watching.stop()
	if err != nil {
		return err
	}
	if delays.hist.TotalCount() == 0 {
		return errors.New("the watchers received no event")
	}
	b.record(server, row, "watch"+p99, delays.quantile(99))
	return nil
}

func (r *resource) create(ctx context.Context, c *cluster) error {
	return inParallel(ctx, c, 32, r.objects, func(ctx context.Context, client *clientv3.Client, n int) error {
		resp, err := client.Put(ctx, r.key(n), stampedValue(rand.New(rand.NewPCG(uint64(n), 4)), r.bytes, time.Now()))
		if err == nil {
			r.revisions[n].Store(resp.Header.Revision)
		}
		return err
	})
}

// controlPlane is the state that all callers share.
type controlPlane struct {
	resources []*resource
	events    atomic.Int64
	lease     struct {
		sync.Mutex
		id   clientv3.LeaseID
		used int
	}
}

// request sends a random request. The resources define how often each kind of request is sent.
func (p *controlPlane) request(ctx context.Context, client *clientv3.Client, random *rand.Rand) error {
	dice := random.IntN(100)
	for _, r := range p.resources {
		n := random.IntN(r.objects)
		switch {
		case dice < r.update:
			return r.updateObject(ctx, client, random, n)
		case dice < r.update+r.read:
			_, err := client.Get(ctx, r.key(n))
			return err
		case dice < r.update+r.read+r.list:
			_, err := client.Get(ctx, r.key(n), clientv3.WithRange(clientv3.GetPrefixRangeEnd(r.prefix())), clientv3.WithLimit(pageKeys))
			return err
		}
		dice -= r.update + r.read + r.list
	}
	return p.event(ctx, client, random)
}

func (r *resource) updateObject(ctx context.Context, client *clientv3.Client, random *rand.Rand, n int) error {
	key, value := r.key(n), stampedValue(random, r.bytes, time.Now())
	for {
		resp, err := client.Txn(ctx).
			If(clientv3.Compare(clientv3.ModRevision(key), "=", r.revisions[n].Load())).
			Then(clientv3.OpPut(key, value)).
			Else(clientv3.OpGet(key)).Commit()
		if err != nil {
			return err
		}
		if resp.Succeeded {
			r.revisions[n].Store(resp.Header.Revision)
			return nil
		}
		kvs := resp.Responses[0].GetResponseRange().Kvs
		if len(kvs) == 0 {
			return fmt.Errorf("%s does not exist any more", key)
		}
		r.revisions[n].Store(kvs[0].ModRevision)
	}
}

// event creates an object that will expire.
func (p *controlPlane) event(ctx context.Context, client *clientv3.Client, random *rand.Rand) error {
	lease, err := p.eventLease(ctx, client)
	if err != nil {
		return err
	}
	key := fmt.Sprintf("%sdefault/event-%09d", eventPrefix, p.events.Add(1))
	_, err = client.Txn(ctx).
		If(clientv3.Compare(clientv3.ModRevision(key), "=", 0)).
		Then(clientv3.OpPut(key, stampedValue(random, 800, time.Now()), clientv3.WithLease(lease))).Commit()
	return err
}

func (p *controlPlane) eventLease(ctx context.Context, client *clientv3.Client) (clientv3.LeaseID, error) {
	p.lease.Lock()
	defer p.lease.Unlock()
	if p.lease.used%eventsPerLease == 0 {
		granted, err := client.Grant(ctx, eventTTLSeconds)
		if err != nil {
			return 0, err
		}
		p.lease.id = granted.ID
	}
	p.lease.used++
	return p.lease.id, nil
}

// watching holds the watches of all API servers.
type watching struct {
	cancel context.CancelFunc
	wait   sync.WaitGroup
	close  func()
	parts  []*latencies
}

func watchAll(ctx context.Context, c *cluster, all []*resource) (*watching, error) {
	prefixes := []string{eventPrefix}
	for _, r := range all {
		prefixes = append(prefixes, r.prefix())
	}
	w := &watching{}
	ctx, w.cancel = context.WithCancel(ctx)
	clients, closeClients, err := dialEach(c.endpoints, apiServers*len(prefixes))
	if err != nil {
		w.cancel()
		return nil, err
	}
	w.close = closeClients
	for i, client := range clients {
		prefix, delays := prefixes[i%len(prefixes)], newLatencies()
		w.parts = append(w.parts, delays)
		events := client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithCreatedNotify())
		select {
		case <-events: // the watch has been created, so it will not miss an event
		case <-time.After(time.Minute):
			w.stop()
			return nil, fmt.Errorf("the watch of %s did not start within a minute", prefix)
		}
		w.wait.Go(func() {
			for resp := range events {
				for _, e := range resp.Events {
					if sent, ok := stampOf(e.Kv.Value); ok {
						delays.record(time.Since(sent), nil)
					}
				}
			}
		})
	}
	return w, nil
}

// stop ends the watches. It returns the latencies of the events, counted from when their requests were sent.
func (w *watching) stop() *latencies {
	w.cancel()
	w.wait.Wait()
	w.close()
	all := newLatencies()
	for _, part := range w.parts {
		all.hist.Merge(part.hist)
	}
	return all
}
