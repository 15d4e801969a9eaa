package engine

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"
)

// Clients run in real time. The functions in this file wait for them, outside of the bubble, so that a command does not overtake what a test
// has done before it.

// answerTime is how long a client may take, in real time, to answer a ping or to send a request that a test has started.
const answerTime = 2 * time.Second

// longestGap limits how much one interval between two checks counts towards the limit of await. A longer interval means that the machine
// has stalled, and so the client probably could not run either.
const longestGap = 100 * time.Millisecond

// await blocks until condition returns true, limit has passed in real time, or ctx has ended.
func await(ctx context.Context, limit time.Duration, condition func() bool) {
	for last := time.Now(); !condition() && limit > 0 && ctx.Err() == nil; {
		time.Sleep(time.Millisecond)
		now := time.Now()
		limit, last = limit-min(now.Sub(last), longestGap), now
	}
}

func (c *virtualKind) links() []*link {
	c.ports.Lock()
	defer c.ports.Unlock()
	return slices.Collect(maps.Keys(c.ports.links))
}

// awaitHangUps waits, for at most hangUpTime, until the clients of stopped members have closed their connections. A request that a client
// sent over such a connection would fail.
func (c *Cluster) awaitHangUps() {
	await(context.Background(), c.settings.hangUpTime, func() bool {
		c.ports.Lock()
		defer c.ports.Unlock()
		for _, e := range c.ports.links {
			if e.to.down {
				return false
			}
		}
		return true
	})
}

// awaitClients blocks until the members have received everything that clients sent before the call, and know which clients have
// disconnected.
//
// It also waits until the clients of stopped members have connected to other members. Otherwise, their leases might expire, because virtual
// time may pass very fast after this call.
func (c *virtualKind) awaitClients(ctx context.Context) {
	await(ctx, cmp.Or(c.settings.clientTime, slowRenewal), func() bool { return !c.ledger.expectsRenewal() })
	links := c.links()
	// A client's library may write in the background, after a call such as "close" has returned. It answers a ping after these writes, or
	// together with them. So they have arrived when it has answered a second ping.
	renewing := slices.DeleteFunc(slices.Clone(links), func(l *link) bool { return !c.leases.renewsThrough(l.address()) })
	for range 2 {
		renewing = slices.DeleteFunc(renewing, func(l *link) bool { return !l.ping() })
		await(ctx, answerTime, func() bool { return !slices.ContainsFunc(renewing, (*link).awaitsAnswer) })
	}
	await(ctx, hangUpTime, func() bool { return !slices.ContainsFunc(links, func(l *link) bool { return hasUnread(l.tcp) }) })
	await(ctx, c.leases.reconnectTime, func() bool { return !c.leases.reconnecting() })
}

// awaitRequest holds virtual time, and waits until the command "step" has something to do. A test may send this command before the request
// that it has just started has arrived.
func (c *virtualKind) awaitRequest(ctx context.Context) {
	await(ctx, cmp.Or(c.settings.clientTime, answerTime), func() (busy bool) {
		_, err := c.command(ctx, func(ctx context.Context) (string, error) {
			if !c.bubble.Held() {
				c.holdFor(nil)
			}
			busy = c.post.describe() != "" || c.bubble.Calls.Need(time.Now()) > 0 || !c.hasLeader(ctx)
			return "", nil
		})
		return busy || err != nil
	})
}
