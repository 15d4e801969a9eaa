package engine

import (
	"maps"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/internal/virtualtime"
)

// ledger records whom each lease belongs to. The members do not know that.
type ledger struct {
	mu     sync.Mutex
	leases map[int64]*grant
}

// grant is a lease in the ledger.
type grant struct {
	owner   *program
	revoker *program       // the program that has asked to revoke the lease, or nil
	renewed bool           // the owner has renewed the lease at least once
	stream  *renewalStream // has answered the last renewal, or is nil
	cutOff  bool           // a schedule lets the lease expire
	// firstRenewal is the real time until which the owner's library may still be about to start renewing.
	firstRenewal time.Duration
}

// A library that renews a lease in the background sends the first renewal shortly after the grant. These are the longest delays, in real time.
const (
	// promptRenewal is for a library that is not known to renew in the background. It is short, because a test waits this long for a
	// lease that is never renewed.
	promptRenewal = 30 * time.Millisecond
	// slowRenewal is for etcd's Go client, the npm package etcd3, and any client whose stream is already open. The Go client sends
	// renewals twice a second, and both may first connect to another member.
	slowRenewal = time.Second
)

// granted records a new lease. delay is how long its first renewal may take.
func (l *ledger) granted(id int64, owner *program, delay time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leases[id] = &grant{owner: owner, firstRenewal: virtualtime.Real() + delay}
}

// renewed records a renewal. A program that renews the lease of another one becomes its owner.
func (l *ledger) renewed(id int64, by *program) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if g := l.leases[id]; g != nil {
		g.owner, g.renewed = by, true
	}
}

// answeredOn records the stream on which a renewal was answered.
func (l *ledger) answeredOn(id int64, stream *renewalStream) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if g := l.leases[id]; g != nil {
		g.stream = stream
	}
}

// wasRenewed reports whether a renewal of a lease has been answered.
func (l *ledger) wasRenewed(id int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leases[id] != nil && l.leases[id].stream != nil
}

// cutOff records that a schedule lets a lease expire. It returns the stream of the last renewal, or nil.
func (l *ledger) cutOff(id int64) *renewalStream {
	l.mu.Lock()
	defer l.mu.Unlock()
	g := l.leases[id]
	if g == nil {
		return nil
	}
	g.cutOff = true
	return g.stream
}

// revoking records that a program has asked to revoke a lease, or, with nil, that this request has failed.
func (l *ledger) revoking(id int64, by *program) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if g := l.leases[id]; g != nil {
		g.revoker = by
	}
}

// ownerOf returns the owner of a lease, or otherwise if the lease is unknown.
func (l *ledger) ownerOf(id int64, otherwise *program) *program {
	l.mu.Lock()
	defer l.mu.Unlock()
	if g := l.leases[id]; g != nil {
		return g.owner
	}
	return otherwise
}

// expectsRenewal reports whether the first renewal of a lease may be on its way.
func (l *ledger) expectsRenewal() bool {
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

// remove removes a lease that has ended. It returns nil if the lease is unknown.
func (l *ledger) remove(id int64) *grant {
	l.mu.Lock()
	defer l.mu.Unlock()
	g := l.leases[id]
	delete(l.leases, id)
	return g
}

// all returns a copy of the ledger's map.
func (l *ledger) all() map[int64]*grant {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.leases)
}

func (l *ledger) clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leases = map[int64]*grant{}
}
