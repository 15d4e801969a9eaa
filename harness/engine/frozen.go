package engine

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/machine"
	"github.com/upkeep-kv/upkeep/server/maintenance"
)

// A frozen clock also stops the background work of the members. This file helps the clients that wait for such work.

// compactionStep is the time that a compaction like etcd's gets whenever a client asks for the sizes.
const compactionStep = 100 * time.Millisecond

// showSizes commits the latest writes of a virtual member, so that its sizes include them. A member does that within
// 100 ms by itself, but they may never pass if the clock is frozen.
//
// Each commit leaves some unused pages. Like etcd, the members must reach their quotas at about the same time,
// whichever of them a client asks. So in that mode, all of them commit.
func (c *Cluster) showSizes(ctx context.Context, name string) {
	if !c.bubble.Frozen() || c.bubble.Held() {
		return
	}
	for _, m := range c.fleet.Running() {
		if s := machine.ServerOf(m.Machine); s != nil && (m.Name == name || c.settings.LikeEtcd) {
			// A commit takes no virtual time, unless the disk has a fault.
			ctx, cancel := context.WithTimeout(ctx, time.Microsecond)
			_ = s.Commit(ctx) // after an error, the sizes are those of the last commit
			cancel()
			if m.Name == name && c.settings.LikeEtcd && maintenance.Compacting(s.Figures()) {
				c.bubble.Walk(compactionStep) // the client may be waiting for the free pages
			}
		}
	}
}

// longestDeletion is how long a frozen clock runs after a compaction. It is shorter than any lease, and enough for
// 100,000 revisions at the speed of etcd.
const longestDeletion = time.Second

// followDeletion lets a frozen clock follow real time while members delete compacted revisions. A jump would hide the
// mistake of a client that defragments without waiting.
func (c *Cluster) followDeletion() {
	if !c.bubble.Frozen() || c.bubble.Held() {
		return
	}
	done := func() bool {
		return !slices.ContainsFunc(c.fleet.Running(), func(m *fleet.Member) bool {
			s := machine.ServerOf(m.Machine)
			return s != nil && s.Replica().Store.Compacting()
		})
	}
	end := c.bubble.Calls.Begin(2 * time.Microsecond)
	go func() {
		time.Sleep(time.Microsecond) // all members delete their first batch, which is usually the last
		if end(); !done() {
			defer c.bubble.Walk(longestDeletion)()
			_ = fleet.WaitFor(context.Background(), longestDeletion, "", done) // showSizes lets the rest continue
		}
	}()
}

// notedStandstill is about the time that an election takes. A program that has waited longer may have expected one.
const notedStandstill = 2 * time.Second

// standstillText returns a line for the timeline if the clock has stood still for long in this test, and otherwise "".
func (c *Cluster) standstillText() string {
	stood := c.bubble.Standstill() - c.stoodBefore
	if stood < notedStandstill {
		return ""
	}
	return fmt.Sprintf("\nThis test has frozen the clock for %v of real time. If your program sleeps or polls to wait "+
		"for the cluster, let the clock run with the command clock 1.", stood.Round(time.Second))
}
