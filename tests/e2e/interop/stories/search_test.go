package stories

import (
	"context"
	"flag"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/scenario"
	"github.com/upkeep-kv/upkeep/tests/support/shrink"
)

var (
	count      = flag.Uint64("stories", 0, "the number of stories for TestSearch, from UPKEEP_TEST_SEED on")
	atOnce     = flag.Int("at-once", 6, "the number of stories that are played at the same time; they mostly wait")
	mostPlays  = flag.Int("plays", 20, "how often a story that differs is played on etcd")
	shrinkTime = flag.Duration("shrink", 3*time.Minute, "the time for shrinking a story")
)

func TestSearch(t *testing.T) {
	first, given := longrun.Seed(t)
	if !given && *count == 0 {
		longrun.Only(t)
	}
	s := search{t: t, etcd: proc.Peer(t, "etcd")}
	end := time.Now().Add(longrun.Length(t, 10*time.Second))
	wanted := func(n uint64) bool { return n < max(*count, 1) || *count == 0 && !given && time.Now().Before(end) }
	var next atomic.Uint64
	var players sync.WaitGroup
	for range *atOnce {
		players.Go(func() {
			for n := next.Add(1) - 1; wanted(n); n = next.Add(1) - 1 {
				s.try(first + n)
			}
		})
	}
	players.Wait()
}

type search struct {
	t    *testing.T
	etcd string // the program
}

// difference is a story whose last step differs, with the observations of both sides.
type difference struct {
	story        scenario.Script
	seen, onEtcd []string
}

// try plays the story of a seed, and fails the test if it differs.
func (s search) try(seed uint64) {
	steps := generate(seed)
	var onEtcd [][]string
	var seen []string
	at := 0
	for at >= 0 && len(onEtcd) < *mostPlays {
		other, err := observe(s.t.Context(), s.etcd, steps)
		if err != nil { // another program may have taken a port
			other, err = observe(s.t.Context(), s.etcd, steps)
		}
		if err == nil && seen == nil {
			seen, err = observe(s.t.Context(), virtual, steps)
		}
		if err != nil {
			s.t.Errorf("seed %d: %v", seed, err)
			return
		}
		onEtcd = append(onEtcd, other)
		at = firstDifference(seen, onEtcd)
	}
	if at < 0 {
		s.t.Logf("seed %d: no difference in %d steps; plays on etcd: %d; relayed: %v",
			seed, len(steps), len(onEtcd), needsRelay(steps))
		return
	}
	differs := func(other []string) bool { return !scenario.Matches(seen[at], other[at]) }
	other := onEtcd[slices.IndexFunc(onEtcd, differs)]
	d := s.shrink(difference{steps[:at+1], seen[:at+1], other[:at+1]})
	s.t.Errorf("UPKEEP_TEST_SEED=%d differs. This script has the outputs of etcd:\n\n%s\n"+
		"With --like=etcd, the last step yields: %s", seed, expecting(d.story, d.onEtcd), last(d.seen))
}

func last(list []string) string { return list[len(list)-1] }

// shrink removes steps between the opening and the last step, as long as the last one differs.
func (s search) shrink(d difference) difference {
	whole, end := d.story, len(d.story)-1
	begin := min(len(opening(1)), end)
	ctx, cancel := context.WithTimeout(s.t.Context(), *shrinkTime)
	defer cancel()
	shrink.Steps(ctx, whole[begin:end], func(part []scenario.Step) bool {
		steps := slices.Concat(whole[:begin], part, whole[end:])
		seen, err := observe(s.t.Context(), virtual, steps)
		if err != nil || scenario.Matches(last(seen), last(d.onEtcd)) {
			return false
		}
		var onEtcd []string
		for range 2 { // one play could differ by chance
			onEtcd, err = observe(s.t.Context(), s.etcd, steps)
			if err != nil || scenario.Matches(last(seen), last(onEtcd)) {
				return false
			}
		}
		d = difference{steps, seen, onEtcd}
		return true
	})
	return d
}
