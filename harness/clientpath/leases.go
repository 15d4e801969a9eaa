package clientpath

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/harness/diagnosis"
	"github.com/upkeep-kv/upkeep/harness/history"
	"github.com/upkeep-kv/upkeep/harness/virtualtime"
)

// Leases records whom each lease belongs to, and why it ends. The members know neither.
type Leases struct {
	test    *history.Test
	shared  *Client
	strict  bool
	standIn *standIn

	mu     sync.Mutex
	leases map[int64]*grant
	fates  map[int64]fate // a crash outlasts its lease, so that the client is never notified
}

// fate says why the renewals of a lease no longer reach the members.
type fate string

const (
	crashed      fate = "crashed"
	disconnected fate = "was disconnected"
)

// grant is a lease whose grant was observed.
type grant struct {
	owner   *Client
	revoker *Client        // the client that has asked to revoke the lease, or nil
	renewed bool           // the owner has renewed the lease at least once
	stream  *renewalStream // has answered the last renewal, or is nil
	// firstRenewal is the real time until which the owner's library may still be about to start renewing.
	firstRenewal time.Duration
}

// A library that renews a lease in the background sends the first renewal shortly after the grant. These are the
// longest delays, in real time.
const (
	// promptRenewal is for a library that is not known to renew in the background. It is short, because a test waits
	// this long for a lease that is never renewed.
	promptRenewal = 30 * time.Millisecond
	// SlowRenewal is for etcd's Go client, the npm package etcd3, and any client whose stream is already open. The Go
	// client sends renewals twice a second, and both may first connect to another member.
	SlowRenewal = time.Second
)

// update calls change if the lease is known.
func (l *Leases) update(id int64, change func(*grant)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if g := l.leases[id]; g != nil {
		change(g)
	}
}

// granted records a new lease. delay is how long its first renewal may take.
func (l *Leases) granted(id int64, owner *Client, delay time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.fates, id) // a client may choose the ID of an earlier lease
	l.leases[id] = &grant{owner: owner, firstRenewal: virtualtime.Real() + delay}
}

// renewed records a renewal. A client that renews the lease of another one becomes its owner.
func (l *Leases) renewed(id int64, by *Client) {
	l.update(id, func(g *grant) {
		g.owner = by
		g.renewed = true
	})
}

// revoking records that a client has asked to revoke a lease, or, with nil, that this request has failed.
func (l *Leases) revoking(id int64, by *Client) { l.update(id, func(g *grant) { g.revoker = by }) }

// WasRenewed reports whether a renewal of a lease has been answered.
func (l *Leases) WasRenewed(id int64) (was bool) {
	l.update(id, func(g *grant) { was = g.stream != nil })
	return was
}

// OwnerOf returns the owner of a lease. An unknown lease belongs to the clients at the main endpoints.
func (l *Leases) OwnerOf(id int64) *Client {
	owner := l.shared
	l.update(id, func(g *grant) { owner = g.owner })
	return owner
}

// ExpectsRenewal reports whether the first renewal of a lease may be on its way.
func (l *Leases) ExpectsRenewal() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := virtualtime.Real()
	for _, g := range l.leases {
		if !g.renewed && now < g.firstRenewal && !g.owner.crashed.Load() && !g.owner.isolated.Load() {
			return true
		}
	}
	return false
}

// IDs returns the leases that have not ended, in order.
func (l *Leases) IDs() []int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Sorted(maps.Keys(l.leases))
}

func (l *Leases) fateOf(id int64) fate {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.fates[id]
}

func (l *Leases) setFate(id int64, f fate) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fates[id] = f
}

// Expire ends a lease with the function revoke, as if its owner had been disconnected for a whole TTL.
func (l *Leases) Expire(id int64, revoke func() error) error {
	var stream *renewalStream
	l.update(id, func(g *grant) { stream = g.stream })
	l.setFate(id, disconnected)
	if err := revoke(); err != nil {
		l.setFate(id, "")
		return err
	}
	l.Ended(id)
	stream.refuse(id)
	return nil
}

// Ended records that the revocation of a lease was applied. Only the first call for a lease has an effect.
func (l *Leases) Ended(lease int64) {
	l.mu.Lock()
	g, cause := l.leases[lease], l.fates[lease]
	if delete(l.leases, lease); cause != crashed {
		delete(l.fates, lease)
	}
	l.mu.Unlock()
	if g == nil {
		return
	}
	// If another client has revoked the lease, the next renewal is refused, and the owner then gets time to notice
	// that.
	if g.revoker == nil || g.revoker == g.owner {
		l.standIn.leaseEnded(lease, g.revoker != nil || cause != "")
	}
	if g.revoker != nil {
		l.test.Changes.Revoked(lease, g.revoker.name)
		return
	}
	name := g.owner.name
	if g.owner.isShared() {
		name = "its client"
	}
	reason := name + " stopped renewing it"
	switch {
	case g.owner.crashed.Load():
		reason = name + " crashed"
	case g.owner.disconnected.Load():
		reason = name + " was disconnected"
	case g.owner.isolated.Load():
		reason = name + " was isolated"
	case cause != "":
		reason = name + " " + string(cause)
	case !g.renewed:
		reason = name + " never renewed it"
	case l.strict:
		reason = name + " did not renew it in time (--strict-leases)"
	}
	l.test.Traffic.Add(diagnosis.Fact{Kind: diagnosis.Expired, Request: diagnosis.Request{Lease: lease}})
	l.test.Changes.Expired(lease, reason)
}

func (l *Leases) clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leases, l.fates = map[int64]*grant{}, map[int64]fate{}
}
