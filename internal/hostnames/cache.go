// Package hostnames resolves the host names of members.
//
// A member has 2 s to answer, but with one dead name server, each look-up takes 5 s. If look-ups were part of the
// attempts to connect, all members would seem dead. So a [Cache] runs them in the background:
//
//	0 s   Await("m2:2380")   starts the first look-up, and blocks
//	5 s   Dial("m2:2380")    starts another one, and soon uses the result of the first
package hostnames

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

const (
	// freshPatience is how long to wait for a look-up if there is an earlier result. A healthy name server is faster, so
	// a new address is used at once.
	freshPatience = 200 * time.Millisecond
	// lookupTimeout is longer than the timeouts of a resolver with its usual settings.
	lookupTimeout = time.Minute
)

// Resolver looks up addresses. *net.Resolver implements it, even if it is nil.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// Cache contains the last result for each name. Its methods may be called concurrently.
type Cache struct {
	resolver Resolver
	ctx      context.Context // ends with Close
	cancel   context.CancelFunc
	lookups  sync.WaitGroup

	mu struct {
		sync.Mutex
		results map[string]result
		running map[string]chan struct{} // closed when the look-up has stored its result
	}
}

type result struct {
	addresses []netip.Addr
	err       error
	took      time.Duration
}

// NewCache returns an empty Cache. After its first use, it must be closed.
func NewCache(resolver Resolver) *Cache {
	c := &Cache{resolver: resolver}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.mu.results, c.mu.running = map[string]result{}, map[string]chan struct{}{}
	return c
}

// Close ends all look-ups, and waits for them.
func (c *Cache) Close() {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.lookups.Wait()
}

// Lookup returns the addresses of a host. Only the first look-up of a host can block for long. It continues if ctx ends.
func (c *Cache) Lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	if _, known := c.last(host); known {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, freshPatience)
		defer cancel()
	}
	_ = routine.Await(ctx, c.refresh(host))
	if r, known := c.last(host); known {
		return slices.Clone(r.addresses), r.err
	}
	return nil, &net.DNSError{Name: host, Err: "the name server has not answered yet", IsTimeout: true}
}

// Await blocks until Dial no longer has to wait for the name in "host:port", or until ctx ends.
func (c *Cache) Await(ctx context.Context, address string) {
	host, _, isName := split(address)
	if _, known := c.last(host); isName && !known {
		_, _ = c.Lookup(ctx, host) // Dial reports the error
	}
}

// Delay returns how long it currently takes to find the addresses of the slowest name.
func (c *Cache) Delay() (longest time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.mu.results {
		if r.err == nil {
			longest = max(longest, r.took)
		}
	}
	return longest
}

func (c *Cache) last(host string) (r result, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r, known = c.mu.results[host]
	return r, known
}

// refresh starts a look-up, unless one is running. The channel is closed when it has ended.
func (c *Cache) refresh(host string) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return c.ctx.Done()
	}
	if c.mu.running[host] == nil {
		c.mu.running[host] = make(chan struct{})
		c.lookups.Go(func() { c.look(host) })
	}
	return c.mu.running[host]
}

func (c *Cache) look(host string) {
	ctx, cancel := context.WithTimeout(c.ctx, lookupTimeout)
	defer cancel()
	began := time.Now()
	addresses, err := c.resolver.LookupNetIP(ctx, "ip", host)
	failure, _ := errors.AsType[*net.DNSError](err)
	isAnswer := err == nil || failure != nil && failure.IsNotFound
	c.mu.Lock()
	defer c.mu.Unlock()
	if isAnswer || len(c.mu.results[host].addresses) == 0 { // a name server that fails says nothing about the host
		c.mu.results[host] = result{addresses, err, time.Since(began)}
	}
	close(c.mu.running[host])
	delete(c.mu.running, host)
}

// split returns the parts of an address, and whether its host may need a name server.
func split(address string) (host, port string, isName bool) {
	host, port, _ = net.SplitHostPort(address) // empty after an error
	_, err := netip.ParseAddr(host)
	return host, port, err != nil && host != "" && host != "unix" && host != "localhost"
}
