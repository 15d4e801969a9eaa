package simulation

import (
	"math/rand/v2"
	"time"

	"github.com/upkeep-kv/upkeep/tests/support/replay"
)

// takeSteps executes random steps for the length of the run, and checks the invariants after each of them. The pause
// before a step remains if the step is left out.
func (r *run) takeSteps(plan replay.Plan) {
	for n, start := 1, time.Now(); plan.Reaches(n, time.Since(start) < r.pace.length); n++ {
		r.seedStep(plan, n)
		time.Sleep(r.upTo(r.pace.step))
		if r.beginStep(plan, n) {
			r.step()
			r.check()
		}
	}
	r.endSteps(plan)
}

// episode is a step that takes minutes or hours.
type episode struct {
	name string
	play func()
}

// playEpisodes plays all episodes in a random order, and repeats this until it has taken at least the given number of
// steps. The function frame plays one episode, and adds the time and the checks around it.
func (r *run) playEpisodes(plan replay.Plan, all []episode, steps int, frame func(episode func())) {
	var order []int
	for len(order) < steps {
		order = append(order, r.rng.Perm(len(all))...)
	}
	for i, chosen := range order {
		r.seedStep(plan, i+1)
		if r.beginStep(plan, i+1) {
			frame(func() {
				r.note("%s", all[chosen].name)
				all[chosen].play()
			})
		}
	}
	r.endSteps(plan)
}

// seedStep gives step n its own generator, so that it makes the same choices if other steps are left out.
func (r *run) seedStep(plan replay.Plan, n int) {
	r.rng = rand.New(rand.NewPCG(plan.Seed, uint64(10_000+n)))
}

// beginStep reports whether the plan has step n, and if so, notes its start in the journal.
func (r *run) beginStep(plan replay.Plan, n int) bool {
	step := replay.Part{Kind: replay.Step, Number: n}
	if !plan.Has(step) {
		return false
	}
	r.journal.begin(step)
	return true
}

func (r *run) endSteps(plan replay.Plan) {
	r.seedStep(plan, 0)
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
