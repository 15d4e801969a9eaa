package apply

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestStalledStages applies a random log to a member whose commits, compactions, copies, readers and watchers stall at
// random, while it crashes and its database is replaced. Its clients must see what they would see on an undisturbed
// member.
//
//	stalls_log_test.go      the log, and its effects on the undisturbed member
//	stalls_member_test.go   the member that stalls, and the rare events
//	stalls_clients_test.go  the clients, which compare the two
//	stalls_machine_test.go  opens machines, and copies their databases
//
// A seed repeats the log, the settings and the rare events. The order of goroutines that wake together may differ.
func TestStalledStages(t *testing.T) {
	const usualSeeds = 2
	first, single := longrun.Seed(t)
	end := virtual.RealTime() + longrun.Length(t, 0)
	covered := &coverage{counts: map[string]int{}}
	for seed := first; !t.Failed() && (seed < first+usualSeeds || virtual.RealTime() < end); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) { applyWithStalls(t, seed, covered) })
		})
		if single {
			break
		}
	}
	t.Log(covered)
}

func applyWithStalls(t *testing.T, seed uint64, covered *coverage) {
	const entries = 300
	rng := rand.New(rand.NewPCG(seed, 0))
	log := newRandomLog(t, rng, entries)
	m := newStallingMember(t, log, rng, covered)
	defer m.stop()
	for m.index < entries && !t.Failed() {
		log.applyUpTo(t, m.machine, m.index+1+rng.Uint64N(8))
		time.Sleep(time.Duration(rng.IntN(10)) * time.Millisecond)
		m.maybeRareEvent()
		if got, want := describeLeases(m.machine), log.leases[m.index]; got != want {
			t.Fatalf("the leases at index %d are %s, want %s", m.index, got, want)
		}
		m.clients.checkHash(t.Context())
	}
	covered.add("online restores", len(log.staged))
}

// dice makes the random choices of goroutines that run side by side.
type dice struct {
	mu  sync.Mutex
	rng *rand.Rand
}

// below returns a number in [0, n).
func (d *dice) below(n int64) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.rng.Int64N(n)
}

// stall sleeps in the given percentage of its calls, for less than the given duration.
func (d *dice) stall(percent int64, limit time.Duration) {
	if d.below(100) < percent {
		time.Sleep(time.Duration(d.below(int64(limit))))
	}
}

// coverage counts what has happened in all seeds. It shows in the verbose output whether the test still looks.
type coverage struct {
	mu     sync.Mutex
	counts map[string]int
}

func (c *coverage) add(what string, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[what] += n
}

func (c *coverage) String() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return fmt.Sprint(c.counts)
}
