package perimeter

import (
	"context"
	"maps"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

// lookupPatience is how long a round waits for the name server. A later round gets the answers that come too late.
const lookupPatience = 500 * time.Millisecond

// addresses is the set of the addresses of some hosts, which change over time. Every call of a client reads the set, so
// a read takes no lock and never waits for a name server.
type addresses struct {
	hosts  func() []string // returns names and IP addresses
	lookup func(ctx context.Context, host string) ([]netip.Addr, error)
	rounds *rounds

	// found has the time at which each address was last found. Changes replace the map, and hold changing.
	found    atomic.Pointer[map[netip.Addr]time.Time]
	changing sync.Mutex
}

func newAddresses(hosts func() []string, lookup func(context.Context, string) ([]netip.Addr, error)) *addresses {
	a := &addresses{hosts: hosts, lookup: lookup, rounds: newRounds()}
	a.found.Store(&map[netip.Addr]time.Time{})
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
	return a.rounds.await(ctx, func() bool { return a.has(ip) })
}

// run refreshes the set until ctx ends.
func (a *addresses) run(ctx context.Context) {
	a.rounds.run(ctx, func() {
		a.addHosts(ctx, a.hosts())
		a.change(func(found map[netip.Addr]time.Time) {
			maps.DeleteFunc(found, func(_ netip.Addr, at time.Time) bool { return time.Since(at) > memory })
		})
	})
}

// addHosts adds the addresses of some hosts.
func (a *addresses) addHosts(ctx context.Context, hosts []string) {
	ctx, cancel := context.WithTimeout(ctx, lookupPatience)
	defer cancel()
	var lookups sync.WaitGroup
	var literals []netip.Addr
	for _, host := range hosts {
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
}

func (a *addresses) add(ips ...netip.Addr) {
	a.change(func(found map[netip.Addr]time.Time) {
		for _, ip := range ips {
			found[canonical(ip)] = time.Now()
		}
	})
}

// change publishes an edited copy of the set, and wakes the calls that wait.
func (a *addresses) change(edit func(map[netip.Addr]time.Time)) {
	a.changing.Lock()
	defer a.changing.Unlock()
	found := maps.Clone(*a.found.Load())
	edit(found)
	a.found.Store(&found)
	a.rounds.wake()
}
