package metrics

import (
	"maps"
	"sync"
	"sync/atomic"
)

// cache contains metrics that are looked up by their labels on every request. A lookup takes one atomic load and one map access, and
// allocates nothing. The first use of a key copies the map, which stays small because there are few different labels.
// BenchmarkCall shows the gain.
type cache[K comparable, V any] struct {
	current atomic.Pointer[map[K]V]
	mu      sync.Mutex // held while a new map is created
}

func (c *cache[K, V]) get(key K, build func(K) V) V {
	if m := c.current.Load(); m != nil {
		if v, ok := (*m)[key]; ok {
			return v
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	next := map[K]V{}
	if m := c.current.Load(); m != nil {
		if v, ok := (*m)[key]; ok {
			return v
		}
		next = maps.Clone(*m)
	}
	next[key] = build(key)
	c.current.Store(&next)
	return next[key]
}
