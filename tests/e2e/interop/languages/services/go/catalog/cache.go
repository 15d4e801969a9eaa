package catalog

import (
	"context"
	"maps"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Cache keeps the prices of all items in memory.
type Cache struct {
	catalog  *Catalog
	revision int64 // the cache has all changes up to this revision

	mu     sync.Mutex
	prices map[string]string
}

// Cache returns a cache that follows all changes until ctx ends. It returns when the watch has started, so that a fault during the next request
// always affects the watch.
func (c *Catalog) Cache(ctx context.Context) (*Cache, error) {
	cache := &Cache{catalog: c, prices: map[string]string{}}
	if err := cache.load(ctx); err != nil {
		return nil, err
	}
	watching := make(chan struct{})
	started := sync.OnceFunc(func() { close(watching) })
	go func() {
		defer started()
		for ctx.Err() == nil {
			if compacted := cache.follow(ctx, started); compacted != 0 && bug("skips-gap") {
				cache.revision = compacted - 1 // continue with the oldest revision that is left
			} else {
				_ = cache.load(ctx) // after an error, the watch fails again
			}
		}
	}()
	<-watching
	return cache, nil
}

// Prices returns the price of each item.
func (c *Cache) Prices() map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.prices)
}

func (c *Cache) load(ctx context.Context) error {
	all, err := c.catalog.get(ctx, items, clientv3.WithPrefix())
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !bug("keeps-deleted") {
		clear(c.prices)
	}
	for _, pair := range all.Kvs {
		c.prices[strings.TrimPrefix(string(pair.Key), items)] = string(pair.Value)
	}
	c.revision = all.Header.Revision
	return nil
}

// follow applies changes until the watch cannot continue. If the reason is a compaction, follow returns the compacted revision.
func (c *Cache) follow(ctx context.Context, started func()) (compacted int64) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	changes := c.catalog.client.Watch(ctx, items, clientv3.WithPrefix(), clientv3.WithRev(c.revision+1))
	started()
	checks := time.Tick(100 * time.Millisecond)
	for {
		select {
		case response, open := <-changes:
			if !open || response.Err() != nil {
				return response.CompactRevision
			}
			c.apply(response.Events)
		case <-checks:
			if !bug("ignores-restore") && c.restored(ctx) {
				return 0
			}
		}
	}
}

func (c *Cache) apply(events []*clientv3.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range events {
		if item := strings.TrimPrefix(string(e.Kv.Key), items); e.Type == clientv3.EventTypeDelete {
			delete(c.prices, item)
		} else {
			c.prices[item] = string(e.Kv.Value)
		}
		c.revision = e.Kv.ModRevision
	}
}

// restored reports whether the cluster may have returned to an earlier revision. A watch would then wait for its revision, without an error.
// This check misses a restore if the cluster reaches the revision again before the next check. Only a restore with a bump is always safe.
func (c *Cache) restored(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, c.catalog.timeout)
	defer cancel()
	status, err := pb.NewMaintenanceClient(c.catalog.client.ActiveConnection()).Status(ctx, &pb.StatusRequest{})
	return err == nil && status.Header.Revision < c.revision
}
