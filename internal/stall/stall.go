// Package stall lets a test stop one stage of a member while its other stages continue.
//
// Each stage calls [Gates.Pass] between two pieces of its work. In the programs, the Gates are nil.
package stall

import (
	"sync"
	"time"
)

// Stage is a part of a member that works on a goroutine of its own.
type Stage int

const (
	Log        Stage = iota // syncs the raft log
	Applier                 // applies committed entries, and installs received states
	Commit                  // commits the database
	Compaction              // deletes compacted revisions
	Copy                    // defragments, or writes another file beside the database, such as a received state
	Dispatcher              // passes events to the watchers
	stages
)

func (s Stage) String() string {
	return [stages]string{"log", "applier", "commit", "compaction", "copy", "dispatcher"}[s]
}

// Gates has a gate for each stage of one member. In the zero value, all are open.
type Gates struct {
	mu    sync.Mutex
	until [stages]time.Time
	// opened is closed by Open. It is nil if no gate was closed since then.
	opened chan struct{}
}

// Close closes the gate of a stage for the given time. A gate that is already closed for longer stays so.
func (g *Gates) Close(s Stage, d time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if until := time.Now().Add(d); until.After(g.until[s]) {
		g.until[s] = until
	}
	if g.opened == nil {
		g.opened = make(chan struct{})
	}
}

// Open opens all gates.
func (g *Gates) Open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.opened != nil {
		close(g.opened)
	}
	g.until, g.opened = [stages]time.Time{}, nil
}

// Left returns the time until all gates are open.
func (g *Gates) Left() (longest time.Duration) {
	for s := range stages {
		left, _ := g.left(s)
		longest = max(longest, left)
	}
	return longest
}

// Pass blocks while the gate of a stage is closed. If g is nil, it returns at once.
func (g *Gates) Pass(s Stage) {
	if g == nil {
		return
	}
	for left, opened := g.left(s); left > 0; left, opened = g.left(s) {
		select {
		case <-time.After(left):
		case <-opened:
		}
	}
}

func (g *Gates) left(s Stage) (time.Duration, <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.opened == nil {
		return 0, nil
	}
	return time.Until(g.until[s]), g.opened
}
