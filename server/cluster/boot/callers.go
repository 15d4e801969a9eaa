package boot

import (
	"maps"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/server/config"
)

// callers contains the members of a cluster that call a machine without data. They call it because it was a member before it lost its data, or
// because their --join contains it, or because it has got the address of such a machine. This machine asks them back, and package joining
// decides whether their cluster is the one that it was told to join.
type callers struct {
	mu struct {
		sync.Mutex
		last map[string]time.Time // of the last call, by the peer URL of the caller
	}
}

const (
	// An attempt to connect that began before this machine listened may take callTimeout.
	callTimeout = 2 * time.Second
	// A caller is forgotten after callerMemory, because it may have been removed, or have another address.
	callerMemory = time.Minute
	mostCallers  = 16
)

// callDelay returns the time within which the members that know this machine call it: if it does not answer, they try
// again after at most half an election timeout. On the same machine, they notice at once that nobody listens.
func (n *newcomer) callDelay(list []string) time.Duration {
	if n.cfg.JoinIsComplete {
		return 0
	}
	if config.AreLocal(list) {
		return n.cfg.ElectionTimeout * 6 / 10
	}
	return n.network.remoteCallDelay()
}

// remoteCallDelay is callDelay for members on other machines. If this one has a new address, they must complete a
// look-up that still finds the old one, and then another one.
func (n network) remoteCallDelay() time.Duration {
	return n.cfg.ElectionTimeout + callTimeout + 2*n.names.Delay()
}

func (c *callers) note(peerURLs []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.last == nil {
		c.mu.last = map[string]time.Time{}
	}
	for _, u := range peerURLs {
		if _, known := c.mu.last[u]; known || len(c.mu.last) < mostCallers {
			c.mu.last[u] = time.Now()
		}
	}
}

// addTo returns the addresses, and those of the callers that are not among them.
func (c *callers) addTo(addresses []address) []address {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.mu.last, func(_ string, last time.Time) bool { return time.Since(last) > callerMemory })
	for _, caller := range slices.Sorted(maps.Keys(c.mu.last)) {
		u, err := url.Parse(caller)
		if err == nil && !slices.ContainsFunc(addresses, func(a address) bool { return a.url == caller }) {
			addresses = append(addresses, address{entry: u.Host, url: caller, unlisted: true})
		}
	}
	return addresses
}
