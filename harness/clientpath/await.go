package clientpath

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/harness/vclock"
)

// Clients run in real time. The functions in this file wait for them, outside of the bubble, so that a command does not
// overtake what a test has done before it.

// AnswerTime is how long a client may take, in real time, to answer a ping or to send a request that a test has
// started.
const AnswerTime = 2 * time.Second

func (p *Path) links() []*link {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Keys(p.mu.links))
}

// AwaitHangUps waits, for at most hangUpTime, until the clients of stopped members have closed their connections. A
// request that a client sent over such a connection would fail.
func (p *Path) AwaitHangUps() {
	vclock.Await(context.Background(), p.HangUpTime, func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, e := range p.mu.links {
			if e.to.down.Load() {
				return false
			}
		}
		return true
	})
}

// AwaitClients blocks until the members have received everything that clients sent before the call, and know which
// clients have disconnected.
func (p *Path) AwaitClients(ctx context.Context) {
	vclock.Await(ctx, cmp.Or(p.ClientTime, SlowRenewal), func() bool { return !p.Leases.ExpectsRenewal() })
	links := p.links()
	// A client's library may write in the background, after a call such as "close" has returned. It answers a ping
	// after these writes, or together with them. So they have arrived when it has answered a second ping.
	renewing := slices.DeleteFunc(slices.Clone(links), func(l *link) bool {
		return !p.standIn.renewsThrough(l.address())
	})
	for range 2 {
		renewing = slices.DeleteFunc(renewing, func(l *link) bool { return !l.ping() })
		vclock.Await(ctx, AnswerTime, func() bool { return !slices.ContainsFunc(renewing, (*link).awaitsAnswer) })
	}
	vclock.Await(ctx, hangUpTime, func() bool {
		return !slices.ContainsFunc(links, func(l *link) bool { return hasUnread(l.tcp) })
	})
}
