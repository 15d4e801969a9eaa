package perimeter

import (
	"context"
	"maps"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

const (
	// refreshInterval is the time between two rounds of look-ups if no unknown address calls.
	refreshInterval = 10 * time.Second
	// leastPause limits the look-ups that strangers can cause.
	leastPause = 250 * time.Millisecond
	// lookupPatience is how long a round waits for the name server. A later round gets the answers that come too late.
	lookupPatience = 500 * time.Millisecond
	// callPatience is how long a call from an unknown address waits for a round. Members allow 2 s for an answer.
	callPatience = time.Second
	// memory is how long an address stays in the set after a round has last found it, because names vanish for a moment
	// while a pod or a name server restarts.
	memory = time.Minute
)

// addresses is the set of the addresses of some hosts, which change over time.
//
// Every call of a client reads the set, so a read takes no lock and never waits for a name server. One goroutine
// refreshes the set in rounds. A call from an unknown address may come from a machine that has just moved, so it waits
// for the next round, which it shares with all other such calls.
type addresses struct {
	hosts  func() []string // returns names and IP addresses
	lookup func(ctx context.Context, host string) ([]netip.Addr, error)

	// found has the time at which each address was last found. Changes replace the map, and hold mu.
	found  atomic.Pointer[map[netip.Addr]time.Time]
	wanted chan struct{} // asks for a round

	mu struct {
		sync.Mutex
		begun, ended int           // numbers of rounds
		changed      chan struct{} // closed and replaced when found or ended changes
	}
}

func newAddresses(hosts func() []string, lookup func(context.Context, string) ([]netip.Addr, error)) *addresses {
	a := &addresses{hosts: hosts, lookup: lookup, wanted: make(chan struct{}, 1)}
	a.found.Store(&map[netip.Addr]time.Time{})
	a.mu.changed = make(chan struct{})
	return a
}

// canonical returns the same result for all spellings of an address.
func canonical(ip netip.Addr) netip.Addr { return ip.Unmap().WithZone("") }

func (a *addresses) has(ip netip.Addr) bool {
	_, found := (*a.found.Load())[ip]
	return found
}

// await reports whether a new round finds an address. It does not wait for the names that are slower.
func (a *addresses) await(ctx context.Context, ip netip.Addr) bool {
	ctx, cancel := context.WithTimeout(ctx, callPatience)
	defer cancel()
	a.mu.Lock()
	round := a.mu.begun + 1
	a.mu.Unlock()
	select {
	case a.wanted <- struct{}{}:
	default:
	}
	for {
		a.mu.Lock()
		changed, ended := a.mu.changed, a.mu.ended
		a.mu.Unlock()
		if a.has(ip) {
			return true
		}
		if ended >= round || routine.Await(ctx, changed) != nil {
			return false
		}
	}
}

// run refreshes the set until ctx ends. It begins with the first call of await, so a cluster on one machine does no
// work.
func (a *addresses) run(ctx context.Context) {
	var due <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.wanted:
		case <-due:
		}
		a.refresh(ctx)
		due = time.After(refreshInterval)
		if routine.Sleep(ctx, leastPause) != nil {
			return
		}
	}
}

// refresh is one round.
func (a *addresses) refresh(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lookupPatience)
	defer cancel()
	a.mu.Lock()
	a.mu.begun++
	a.mu.Unlock()

	var lookups sync.WaitGroup
	var literals []netip.Addr
	for _, host := range a.hosts() {
		if ip, err := netip.ParseAddr(host); err == nil {
			literals = append(literals, ip)
			continue
		}
		lookups.Go(func() {
			ips, _ := a.lookup(ctx, host) // none if the name is unknown
			a.add(ips...)
		})
	}
	a.add(literals...)
	lookups.Wait()

	a.change(func(found map[netip.Addr]time.Time) {
		maps.DeleteFunc(found, func(_ netip.Addr, at time.Time) bool { return time.Since(at) > memory })
		a.mu.ended++
	})
}

func (a *addresses) add(ips ...netip.Addr) {
	a.change(func(found map[netip.Addr]time.Time) {
		for _, ip := range ips {
			found[canonical(ip)] = time.Now()
		}
	})
}

// change publishes an edited copy of the set, and wakes the calls that wait. It calls edit with mu held.
func (a *addresses) change(edit func(map[netip.Addr]time.Time)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	found := maps.Clone(*a.found.Load())
	edit(found)
	a.found.Store(&found)
	close(a.mu.changed)
	a.mu.changed = make(chan struct{})
}
