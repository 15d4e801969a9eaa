// Package audit watches the members of a cluster for faults that no test may cause.
package audit

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/machine"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// Audit collects what no test of maintenance may cause, whatever else it checks: two tasks at the same time, a member
// that stops by itself, and histories that differ. The zero value is ready to use, by any goroutine.
type Audit struct {
	mu       sync.Mutex
	tasks    map[string]string // the kind of the task that each member is executing
	problems []error
}

// Working implements server.Options.Working for a member. It finds overlapping tasks even if the log shows none.
func (a *Audit) Working(member, kind string, working bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.tasks, member)
	if !working {
		return
	}
	for other, task := range a.tasks {
		a.problems = append(a.problems, fmt.Errorf("%s began %s while %s was executing %s", member, kind, other, task))
	}
	if a.tasks == nil {
		a.tasks = map[string]string{}
	}
	a.tasks[member] = kind
}

// AtWork reports whether a member is executing a task.
func (a *Audit) AtWork(member string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	_, busy := a.tasks[member]
	return busy
}

// CheckEvents checks the maintenance events that a member has applied: a task must end before the next one begins.
func (a *Audit) CheckEvents(member string, events []*schedulepb.Event) {
	var open *schedulepb.Event
	for _, e := range events {
		switch e.Type {
		case schedulepb.Event_BEGUN:
			if open != nil {
				a.add(fmt.Errorf("in the events of %s, task %d begins on %x while task %d is open on %x",
					member, e.Task, e.Member, open.Task, open.Member))
			}
			open = e
		case schedulepb.Event_ENDED:
			open = nil
		}
	}
}

// CheckMembers checks virtual members before they are ended. Those with the same revisions must have the same hash.
func (a *Audit) CheckMembers(members ...*fleet.Member) {
	type revisions struct{ compacted, latest int64 }
	hashes := map[revisions]uint32{}
	for _, m := range members {
		s := machine.ServerOf(m.Machine)
		if s == nil || m.IsPaused() {
			continue
		}
		if m.Machine.Ended() {
			a.add(fmt.Errorf("%s has stopped by itself: %v", m.Name, s.Err()))
			continue
		}
		a.CheckEvents(m.Name, s.MaintenanceEvents(0))
		h, err := s.HashKV(context.Background(), 0)
		if err != nil {
			a.add(fmt.Errorf("hashing the history of %s: %w", m.Name, err))
			continue
		}
		at := revisions{h.CompactRevision, h.HashRevision}
		if other, seen := hashes[at]; seen && other != h.Hash {
			a.add(fmt.Errorf("at revision %d, the history of %s differs from another one", at.latest, m.Name))
		}
		hashes[at] = h.Hash
	}
}

func (a *Audit) add(problem error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.problems = append(a.problems, problem)
}

// Err returns all problems so far, or nil.
func (a *Audit) Err() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return errors.Join(a.problems...)
}
