package perimeter

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// verdictLasts is how long an address is refused at once, without another round of look-ups. Otherwise, all calls
	// of a stranger would wait, and hold the memory that own clients need for their requests.
	verdictLasts = time.Second
	// reportInterval is how often the log names an address, and how long the status names it after its last call.
	reportInterval = time.Minute
	// mostRefusals limits the number of addresses that are remembered, and thus the lines in the log.
	mostRefusals = 100
)

// refusals remembers the addresses that were recently refused at one port.
type refusals struct {
	mu struct {
		sync.Mutex
		of map[netip.Addr]refusal
	}
}

type refusal struct{ judged, logged time.Time }

// stands reports whether an address was refused a moment ago.
func (r *refusals) stands(ip netip.Addr) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(r.mu.of[ip].judged) < verdictLasts
}

// note records that an address was refused, and reports whether the log should name it.
func (r *refusals) note(ip netip.Addr) (isNews bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.forgetLocked()
	one, found := r.mu.of[ip]
	if !found && len(r.mu.of) >= mostRefusals {
		return false
	}
	one.judged = time.Now()
	isNews = time.Since(one.logged) >= reportInterval
	if isNews {
		one.logged = one.judged
	}
	if r.mu.of == nil {
		r.mu.of = map[netip.Addr]refusal{}
	}
	r.mu.of[ip] = one
	return isNews
}

// recent returns the addresses in order.
func (r *refusals) recent() []netip.Addr {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.forgetLocked()
	return slices.SortedFunc(maps.Keys(r.mu.of), netip.Addr.Compare)
}

func (r *refusals) forgetLocked() {
	maps.DeleteFunc(r.mu.of, func(_ netip.Addr, one refusal) bool { return time.Since(one.judged) > reportInterval })
}
