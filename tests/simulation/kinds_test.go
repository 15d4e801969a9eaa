package simulation

import (
	"iter"
	"slices"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/linearizability"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/replay"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// runKind is a kind of run.
type runKind struct {
	name string
	// simulate executes a run, and returns the history of its clients, or nil if this kind records none.
	simulate func(*run, replay.Plan) *linearizability.History
	// long is set if a run takes tens of seconds. -short leaves it out.
	long bool
}

// Of every cycle seeds, one is a run with all kinds of steps, one an operator in a panic, and one has uneven data.
const cycle, mixedAt, panicAt, unevenAt = 20, 10, 15, 19

// stallsAt are the seeds of a cycle in which stages stall.
var stallsAt = []uint64{9, 11, 12, 14, 16}

// damageAt are the seeds of a cycle that damage files.
var damageAt = []uint64{0, 18}

// livenessAt are the seeds of a cycle that leave a minority sick.
var livenessAt = []uint64{13, 17}

// In every second cycle, the run at disksAt fills small disks.
const disksAt = 7

// Days and years take much longer than the other runs. There is one of each in longCycle seeds.
const longCycle, dayAt, yearAt = 200, 197, 198

// kindOf returns the kind of run that a seed selects.
func kindOf(seed uint64) runKind {
	switch {
	case seed%longCycle == dayAt:
		return runKind{name: "day", simulate: (*run).day, long: true}
	case seed%longCycle == yearAt:
		return runKind{name: "year", simulate: (*run).year, long: true}
	case seed%cycle == mixedAt:
		return runKind{name: "mixed", simulate: (*run).mixed}
	case seed%cycle == panicAt:
		return runKind{name: "panic", simulate: (*run).panic}
	case seed%cycle == unevenAt:
		return runKind{name: "uneven", simulate: (*run).uneven}
	case seed%(2*cycle) == cycle+disksAt:
		return runKind{name: "disks", simulate: (*run).smallDisks}
	case slices.Contains(damageAt, seed%cycle):
		return runKind{name: "damage", simulate: (*run).damageRun}
	case slices.Contains(livenessAt, seed%cycle):
		return runKind{name: "liveness", simulate: (*run).liveness}
	case slices.Contains(stallsAt, seed%cycle):
		return runKind{name: "stalls", simulate: (*run).stalls}
	}
	return runKind{name: "swarm", simulate: (*run).swarmRun}
}

// seeds yields the seeds of the test, until one fails.
func seeds(t *testing.T) iter.Seq[uint64] {
	first, single := longrun.Seed(t)
	fixed := []uint64{1, 2, 3, 4, 5, 6, 7, 8, 9, 11, 12, 14, 15, 35, 10, 30, 50, 70, 90, 110, 243, 18, 20, 38, 13, 37, 27}
	switch {
	case single:
		fixed = []uint64{first}
	case longrun.Asked(t):
		before := first - first%longCycle - longCycle // so that the search does not repeat the day and the year
		fixed = []uint64{first, before + dayAt, before + yearAt}
	case virtual.RaceDetector:
		fixed = []uint64{1, 2, 9, 15, 10}
	default:
		fixed = append(fixed, dayAt, yearAt)
	}
	end := virtual.RealTime() + longrun.Length(t, 0)
	return func(yield func(uint64) bool) {
		for _, seed := range fixed {
			if !yield(seed) || t.Failed() {
				return
			}
		}
		for seed := first + 1; longrun.Asked(t) && !single && virtual.RealTime() < end; seed++ {
			if !yield(seed) || t.Failed() {
				return
			}
		}
	}
}
