// Package serving decides whether a member serves a call. A member that cannot do so should cost its clients no more
// than a dead one, so it sends them to the other members.
//
//	the member            lacks   a client that repeats the call    any other client
//	--------------------  ------  --------------------------------  ------------------------------------------
//	is starting           Start   waits for an election timeout     the same
//	has found damage      Data    is refused at once                the same
//	has begun to stall    Pace    is refused after a short pause    is admitted
//	is a separate cluster Unity   is refused at once                the same
//	has a log that hangs  Log     is refused after a short pause    waits for as long as a request may take
//
// Clients avoid a dead member, but keep calling one that is sick. So package rpc refuses such a call before its handler
// runs, with an error after which etcd's Go client tries its next endpoint.
//
// Pace matters only for new calls. Ending a watch has a cost: its client may resume at a compacted revision.
//
// Lease renewals, serializable reads, the status and snapshots do not need Log, unless their token is new to the
// member. A call that requires a leader can fail while a stalled leader hands over. If all disks stall, one shortly
// after the other, such calls and lease renewals can fail until the disks continue.
//
// A data directory that was deleted or replaced counts as a log that hangs. So does a database that keeps the member
// from applying entries, because it hangs or has no room. The waits are for clients that have no other member to go to:
// a start or a stall often ends in time.
//
// The Gate keeps no state. Packages lifetime, repair, joining and raftnode observe the conditions, and package rpc
// knows what each call needs.
package serving

import (
	"context"
	"errors"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/cluster/lifetime"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance/repair"
	"github.com/upkeep-kv/upkeep/server/state/apierror"
	"github.com/upkeep-kv/upkeep/server/state/self"
)

// Needs is the set of conditions without which a member cannot serve a call.
type Needs uint8

const (
	Start Needs = 1 << iota // it has reached a majority since its start, so its data and its users are recent
	Data                    // it has not withdrawn because of damage
	Log                     // it stores and applies new entries
	Pace                    // it does so without delay
	Unity                   // its log is not one of several that its clients take for the same
)

// ErrStarting is the refusal of a member that lacks Start.
var ErrStarting = errors.New("this member is starting")

// etcd's Go client makes this many attempts. If it has one endpoint, it pauses for at least clientPause between them.
const clientAttempts, clientPause = 100, 22 * time.Millisecond

// Gate admits calls.
type Gate struct {
	Self      *self.Self
	Healer    *repair.Healer // nil with --like=etcd
	Obstacles *lifetime.Obstacles
}

// likeEtcd reports whether the member refuses calls only while it starts.
func (g *Gate) likeEtcd() bool { return g.Self.Config.Like == config.LikeEtcd }

// Refusal returns the reason why the member cannot serve a call now, or nil if it can. It does not block.
func (g *Gate) Refusal(needs Needs) error {
	if needs&Start != 0 && !routine.Closed(g.Self.Ready) {
		return ErrStarting
	}
	if g.likeEtcd() {
		return nil
	}
	if needs&Data != 0 {
		if err := g.Healer.Refusal(); err != nil {
			return err
		}
	}
	if needs&Unity != 0 && g.Obstacles.Joining.Separate() != nil {
		return apierror.ErrSeparate // callers are not authenticated yet, so only the status has the details
	}
	if needs&Log != 0 {
		if inService := g.Self.Node.InService(); inService.Err() != nil {
			return context.Cause(inService)
		}
	}
	if needs&Pace != 0 {
		if keepsUp := g.Self.Node.KeepsUp(); keepsUp.Err() != nil {
			return context.Cause(keepsUp)
		}
	}
	return nil
}

// Healthy reports whether a load balancer should send clients to the member. A short stall, in which the member only
// lacks Pace, does not count, because a balancer may close the connections of an unhealthy member. A wait for
// a disk does count, even if the others cannot do without this member.
func (g *Gate) Healthy() bool {
	return g.Refusal(Start|Data|Log|Unity) == nil && (g.likeEtcd() || g.Obstacles.Stall() == nil)
}

// Admit is like Refusal, but first waits as the table in the package comment says, or until ctx ends. repeats says
// whether the client repeats a call that is refused.
func (g *Gate) Admit(ctx context.Context, needs Needs, repeats bool) error {
	if g.Refusal(needs&Start) != nil {
		select {
		case <-g.Self.Ready:
		case <-ctx.Done():
		case <-time.After(g.Self.Config.ElectionTimeout):
		}
	}
	if repeats && needs&Log != 0 {
		needs |= Pace
	}
	// With this pause, the attempts of a client with one endpoint together last as long as a request may take.
	timeout := g.Self.Config.RequestTimeout()
	pause := timeout/clientAttempts - clientPause
	waitsForLog := func() bool { return g.Refusal(needs&(Start|Data|Unity)) == nil && g.Refusal(needs) != nil }
	for end := time.Now().Add(timeout); waitsForLog() && time.Now().Before(end); {
		if routine.Sleep(ctx, pause) != nil || repeats {
			break
		}
	}
	return g.Refusal(needs)
}

// While returns a context that ends when the member can no longer serve a call that it has admitted. The cause is the
// refusal. The caller must call release at the end of the call.
func (g *Gate) While(ctx context.Context, needs Needs) (_ context.Context, release func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	if g.likeEtcd() {
		return ctx, func() { cancel(nil) }
	}
	var forget []func() bool
	endWith := func(period context.Context) {
		forget = append(forget, context.AfterFunc(period, func() { cancel(context.Cause(period)) }))
	}
	if needs&Data != 0 {
		endWith(g.Healer.Serving())
	}
	if needs&Log != 0 {
		endWith(g.Self.Node.InService())
	}
	if needs&Pace != 0 {
		endWith(g.Self.Node.KeepsUp())
	}
	return ctx, func() {
		for _, f := range forget {
			f()
		}
		cancel(nil)
	}
}
