package perimeter

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
)

const (
	// callBackTimeout limits one call back. A round waits only for callBackPatience, so that a machine that is down
	// delays no other. A later answer still counts.
	callBackTimeout  = 3 * time.Second
	callBackPatience = time.Second
	// noPassesLasts is how long a member counts as unable to confirm its calls. This opens a port, so it is short.
	noPassesLasts = 2 * time.Second
)

// dialback knows the passes of the processes at the cluster's peer URLs; see package transport.
//
// A round calls each URL at most once, and never while an earlier call to it is in progress. The URLs come from this
// member and from the member lists of the processes there. So a caller can neither choose them nor multiply the calls.
type dialback struct {
	machines  machines
	transport *transport.Transport
	own       *addresses // gets the addresses of the members that only other members list
	rounds    *rounds
	calls     sync.WaitGroup // run waits for them

	mu struct {
		sync.Mutex
		isNeeded bool // whether a caller has depended on the answers since the last round
		calling  map[string]bool
		answers  map[string]answer // by URL
		// confirmed has the time at which a confirmed call last came from each address.
		confirmed map[netip.Addr]time.Time
	}
}

type answer struct {
	transport.Callee
	at time.Time
	// isListed is set if a member list has the URL, and not only the flags, which may be outdated.
	isListed bool
}

func newDialback(m machines, t *transport.Transport, own *addresses) *dialback {
	d := &dialback{machines: m, transport: t, own: own, rounds: newRounds()}
	d.mu.calling = map[string]bool{}
	d.mu.answers = map[string]answer{}
	d.mu.confirmed = map[netip.Addr]time.Time{}
	return d
}

// confirms reports whether a process at a peer URL has confirmed the pass in a call, which comes from ip.
func (d *dialback) confirms(call context.Context, ip netip.Addr) bool {
	pass, hasPass := transport.CallerPass(call)
	if !hasPass {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, a := range d.mu.answers {
		if slices.Contains(a.Passes, pass) {
			d.mu.isNeeded = true
			d.mu.confirmed[ip] = time.Now()
			return true
		}
	}
	return false
}

// hasConfirmed reports whether a confirmed call has recently come from an address.
func (d *dialback) hasConfirmed(ip netip.Addr) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, found := d.mu.confirmed[ip]
	return found
}

// meetsMemberWithoutPasses reports whether a member that cannot confirm its calls has just answered.
func (d *dialback) meetsMemberWithoutPasses() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, a := range d.mu.answers {
		if a.HasNoPasses && a.isListed && time.Since(a.at) < noPassesLasts {
			return true
		}
	}
	return false
}

// await asks for a new round, and reports whether isFound becomes true during it.
func (d *dialback) await(ctx context.Context, isFound func() bool) bool {
	d.mu.Lock()
	d.mu.isNeeded = true
	d.mu.Unlock()
	return d.rounds.await(ctx, isFound)
}

// run keeps the answers up to date while callers depend on them, until ctx ends.
func (d *dialback) run(ctx context.Context) {
	defer d.calls.Wait()
	d.rounds.run(ctx, func() {
		if !d.beginRound() {
			return
		}
		ended := make(chan struct{})
		d.calls.Go(func() {
			defer close(ended)
			d.callAll(ctx)
		})
		patience, cancel := context.WithTimeout(ctx, callBackPatience)
		defer cancel()
		_ = routine.Await(patience, ended) // the calls continue
	})
}

// beginRound drops the old findings, and reports whether new ones are needed.
func (d *dialback) beginRound() (isNeeded bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.mu.answers, func(_ string, a answer) bool { return time.Since(a.at) > memory })
	maps.DeleteFunc(d.mu.confirmed, func(_ netip.Addr, at time.Time) bool { return time.Since(at) > memory })
	isNeeded = d.mu.isNeeded
	d.mu.isNeeded = false
	return isNeeded
}

// callAll calls the URLs that this member knows, and those that the members there list. A member that was down needs
// the latter, because its own list may lack the leader that would send it the newer list.
func (d *dialback) callAll(ctx context.Context) {
	listed := d.machines.memberURLs()
	known := sortedSet(listed, d.machines.flagURLs(ctx))
	var calls sync.WaitGroup
	var learned sync.Map // the URLs that only other members list
	for _, u := range known {
		calls.Go(func() {
			for _, other := range d.call(ctx, u, slices.Contains(listed, u)) {
				if _, isRepeated := learned.LoadOrStore(other, true); isRepeated || slices.Contains(known, other) {
					continue
				}
				calls.Go(func() {
					d.own.addHosts(ctx, hostsOf(other))
					d.rounds.wake()
				})
				calls.Go(func() { d.call(ctx, other, true) })
			}
		})
	}
	calls.Wait()
}

// call records the answer at a URL, and returns the peer URLs in its member list.
func (d *dialback) call(ctx context.Context, peerURL string, isListed bool) (memberURLs []string) {
	d.mu.Lock()
	isBusy := d.mu.calling[peerURL]
	d.mu.calling[peerURL] = true
	d.mu.Unlock()
	if isBusy {
		return nil
	}
	defer d.rounds.wake()

	ctx, cancel := d.transport.WithTimeout(ctx, callBackTimeout, peerURL)
	defer cancel()
	callee, err := d.transport.CallBack(ctx, peerURL, d.ownURLs())

	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.mu.calling, peerURL)
	if err == nil {
		d.mu.answers[peerURL] = answer{Callee: callee, at: time.Now(), isListed: isListed}
	}
	return callee.MemberURLs
}

// ownURLs returns the URLs at which others may call this member, including those at which it has reached itself.
func (d *dialback) ownURLs() []string {
	var reached []string
	d.mu.Lock()
	for u, a := range d.mu.answers {
		if a.IsSelf {
			reached = append(reached, u)
		}
	}
	d.mu.Unlock()
	return sortedSet(d.machines.ownURLs(), reached)
}
