package simulation

import (
	"math/rand/v2"
	"time"

	"github.com/upkeep-kv/upkeep/tests/internal/replay"
)

// takeSteps executes the steps of a run, and checks the invariants after each of them.
//
// Each step has its own generator, so it makes the same choices if other steps are left out. The pause before such a step remains.
func (r *run) takeSteps(plan replay.Plan) {
	for n, start := 1, time.Now(); plan.Reaches(n, time.Since(start) < r.pace.length); n++ {
		r.rng = rand.New(rand.NewPCG(plan.Seed, uint64(10_000+n)))
		time.Sleep(r.upTo(r.pace.step))
		if step := (replay.Part{Kind: replay.Step, Number: n}); plan.Has(step) {
			r.journal.begin(step)
			r.step()
			r.check()
		}
	}
	r.rng = rand.New(rand.NewPCG(plan.Seed, 10_000))
	r.journal.endSteps()
}

// omittedClients returns a value for linearizability.Load.Omitted, and notes the other clients in the journal.
func (r *run) omittedClients(plan replay.Plan) (omitted uint64) {
	for i := range clients + tasters {
		if client := (replay.Part{Kind: replay.Client, Number: i + 1}); plan.Has(client) {
			r.journal.begin(client)
		} else {
			omitted |= 1 << i
		}
	}
	return omitted
}
