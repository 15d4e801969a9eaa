package cluster

import (
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/internal/stall"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// Stall stops one stage of the member for the given time, or until EndStalls, Stop or Kill. Its other stages continue.
// The stages are internal, so only Upkeep's own tests can name them.
func (m *Member) Stall(stage stall.Stage, d time.Duration) {
	m.machine.Gates().Close(stage, d)
	m.excuseTask()
}

// StallsFor returns the time until no stage of the member stalls.
func (m *Member) StallsFor() time.Duration { return m.machine.Gates().Left() }

// EndStalls lets all stages of the member continue.
func (m *Member) EndStalls() { m.machine.Gates().Open() }

// working implements server.Options.Working.
func (m *Member) working(kind string, working bool) {
	if working {
		m.excuseRemoved()
	}
	m.cluster.audit.Working(m.Name, kind, working)
	if m.StallsFor() > 0 {
		m.excuseTask()
	}
}

// excuseTask allows other tasks to overlap with the one that the member is executing. The leader gives up a task that
// hangs, but the member cannot end it before the stall ends.
func (m *Member) excuseTask() { m.cluster.audit.Working(m.Name, "", false) }

// excuseRemoved excuses the tasks of the members that were removed according to m. The removal closes such a task, but
// its member may learn that later.
func (m *Member) excuseRemoved() {
	own, listed := m.Server(), m.cluster.listed.Load()
	if own == nil || listed == nil {
		return
	}
	for _, other := range *listed {
		s := other.Server()
		if s != nil &&
			!slices.ContainsFunc(own.Members(), func(one membership.Member) bool { return one.ID == s.ID() }) {
			other.excuseTask()
		}
	}
}
