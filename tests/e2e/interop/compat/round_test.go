package compat

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/shrink"
)

// round configures one sequence of steps on new clusters.
type round struct {
	setting setting
	steps   int
	lanes   int    // concurrent rounds in a long test; a round spends most of its time waiting for the servers
	user    string // has all permissions at the end of the round, for the final checks; empty without authentication
	next    func(g *generator, o *officer) step
	after   func(t *testing.T, p *pair) error // final check; may be nil
	kinds   []string                          // kinds of steps that a long test must execute
}

// leastSteps is the number of steps of the only round in a test that is not a long one.
const leastSteps = 400

// sum holds the totals over the rounds of a test.
type sum struct {
	sync.Mutex
	rounds, steps   int
	kinds, outcomes map[string]int
}

// enough reports whether the rounds have executed the minimum number of steps, and a step of each kind. Some kinds
// occur only about twice in that many steps, so a missing one is given up only after ten times the minimum.
func (a *sum) enough(minimum int, kinds []string) bool {
	if slices.ContainsFunc(kinds, func(kind string) bool { return a.kinds[kind] == 0 }) {
		minimum *= 10
	}
	return a.steps >= minimum
}

// run executes rounds with consecutive seeds for the given time, and at least one. A long test also continues until its
// rounds have executed enough steps.
func (r round) run(t *testing.T, length time.Duration, minimum int) {
	first, given := longrun.Seed(t)
	lanes := r.lanes
	if !longrun.Asked(t) {
		minimum = 0
		if !given {
			r.steps = min(r.steps, leastSteps)
		}
	}
	if given || minimum == 0 {
		lanes = 1
	}
	all := &sum{kinds: map[string]int{}, outcomes: map[string]int{}}
	end := time.Now().Add(length)
	more := func() (seed uint64, more bool) {
		all.Lock()
		defer all.Unlock()
		more = all.rounds == 0 || !given && !t.Failed() && (time.Now().Before(end) || !all.enough(minimum, r.kinds))
		if more {
			all.rounds++
		}
		return first + uint64(all.rounds-1), more
	}
	var running sync.WaitGroup
	for lane := range lanes {
		running.Go(func() {
			t.Run(fmt.Sprintf("lane %d", lane), func(t *testing.T) {
				for seed, ok := more(); ok; seed, ok = more() {
					if err := r.play(t, seed, all); err != nil {
						t.Fatal(err)
					}
				}
			})
		})
	}
	running.Wait()
	t.Logf("%d steps in %d rounds, first seed %d, %d kinds of answers; steps by kind:%s",
		all.steps, all.rounds, first, len(all.outcomes), table(all.kinds))
	for _, kind := range r.kinds {
		if minimum > 0 && !given && !t.Failed() && all.kinds[kind] == 0 {
			t.Errorf("no step of kind %q was executed", kind)
		}
	}
}

func table(counts map[string]int) string {
	var out strings.Builder
	for _, k := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(&out, " %d %s,", counts[k], k)
	}
	return strings.TrimSuffix(out.String(), ",")
}

// play executes the round with the given seed. If it fails, play looks for a shorter sequence that also fails.
func (r round) play(t *testing.T, seed uint64, all *sum) error {
	var steps []step
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), rev: 1, members: r.setting.members,
		leases: []int64{1000, 1001, 1002, 1003, 1004, 1005}}
	o := &officer{generator: g, hash: hashOf(t, "pw1")}
	p := startPair(t, r.setting)
	err := func() error {
		for len(steps) < r.steps {
			st := r.next(g, o)
			steps = append(steps, st)
			if err := p.play(st); err != nil {
				return err
			}
			g.rev = p.rev
			if len(steps)%200 == 0 {
				if err := p.settle(); err != nil {
					return err
				}
			}
		}
		return r.end(t, p)
	}()
	p.stop()
	all.add(len(steps), p)
	if err == nil {
		return nil
	}
	return fmt.Errorf("seed %d: %w%s", seed, err, r.shrunk(t, steps))
}

func (a *sum) add(steps int, p *pair) {
	a.Lock()
	defer a.Unlock()
	a.steps += steps
	for k, v := range p.kinds {
		a.kinds[k] += v
	}
	for k, v := range p.outcomes {
		a.outcomes[k] += v
	}
}

func (r round) end(t *testing.T, p *pair) error {
	if err := p.finish(r.user); err != nil {
		return err
	}
	if r.after != nil {
		return r.after(t, p)
	}
	return nil
}

// shrunk removes steps as long as the remaining ones still fail, and returns a description of the remaining steps.
func (r round) shrunk(t *testing.T, steps []step) string {
	limit := 2 * time.Minute
	if text := os.Getenv("UPKEEP_TEST_SHRINK"); text != "" {
		var err error
		if limit, err = time.ParseDuration(text); err != nil {
			return fmt.Sprintf("\nUPKEEP_TEST_SHRINK is %q, want a duration such as 30s", text)
		}
	}
	if limit <= 0 {
		return ""
	}
	var last error
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	short := shrink.Steps(ctx, steps, func(part []step) bool {
		if err := r.again(t, part); err != nil {
			last = err
			return true
		}
		return false
	})
	if last == nil && ctx.Err() != nil {
		return "\nno replay has failed before the time for shrinking was over; UPKEEP_TEST_SHRINK=10m allows more"
	}
	if last == nil {
		return "\nno shorter sequence has failed; the whole sequence was not replayed"
	}
	var out strings.Builder
	fmt.Fprintf(&out, "\nreduced from %d to %d steps, which fail with:\n%v\nthe steps:", len(steps), len(short), last)
	for i, st := range short {
		fmt.Fprintf(&out, "\n%4d. %v", i+1, st)
	}
	return out.String()
}

// again replays steps on new clusters.
func (r round) again(t *testing.T, steps []step) error {
	p := startPair(quiet{t}, r.setting)
	defer p.stop()
	for _, st := range steps {
		if err := p.play(st); err != nil {
			return err
		}
	}
	return r.end(t, p)
}
