package stories

import (
	"context"
	"flag"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/internal/shrink"
	"github.com/upkeep-kv/upkeep/tests/longrun"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

var (
	count      = flag.Uint64("stories", 0, "the number of stories for TestSearch, from UPKEEP_TEST_SEED on")
	atOnce     = flag.Int("at-once", 6, "the number of stories that are played at the same time; they mostly wait")
	mostPlays  = flag.Int("plays", 20, "how often a story that differs is played on etcd")
	shrinkTime = flag.Duration("shrink", 3*time.Minute, "the time for shrinking a story")
	program    = flag.String("upkeep", "", "another build of upkeep")
)

func upkeep(t *testing.T) string {
	if *program != "" {
		return *program
	}
	return proc.Build(t, "upkeep")
}

func TestSearch(t *testing.T) {
	first, given := longrun.Seed(t)
	if !given && *count == 0 && !longrun.Asked(t) {
		t.Skip("runs in `make test-long`, or with -stories")
	}
	s := search{t: t, like: stage{upkeep: upkeep(t)}, etcd: stage{upkeep(t), proc.Peer(t, "etcd")}}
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
	t          *testing.T
	like, etcd stage
}

// difference is a story whose last step differs, with the observations of both sides.
type difference struct {
	story        story
	seen, onEtcd []string
}

// try plays the story of a seed, and fails the test if it differs.
func (s search) try(seed uint64) {
	steps := generate(seed)
	var onEtcd [][]string
	var seen []string
	at := 0
	for at >= 0 && len(onEtcd) < *mostPlays {
		other, err := s.etcd.play(s.t.Context(), steps, nil)
		if err != nil { // another program may have taken a port
			other, err = s.etcd.play(s.t.Context(), steps, nil)
		}
		if err == nil && seen == nil {
			seen, err = s.like.play(s.t.Context(), steps, nil)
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
			seed, len(steps), len(onEtcd), slices.ContainsFunc(steps, needsRelay.MatchString))
		return
	}
	other := onEtcd[slices.IndexFunc(onEtcd, func(other []string) bool { return !same(other[at], seen[at]) })]
	d := s.shrink(difference{steps[:at+1], seen[:at+1], other[:at+1]})
	s.t.Errorf("UPKEEP_TEST_SEED=%d differs. On etcd:\n%sWith --like=etcd, the last step yields: %s",
		seed, d.story.with(d.onEtcd), last(d.seen))
}

func last(list []string) string { return list[len(list)-1] }

// shrink removes steps between the first and the last one, as long as the last one differs.
func (s search) shrink(d difference) difference {
	whole := d.story
	ctx, cancel := context.WithTimeout(s.t.Context(), *shrinkTime)
	defer cancel()
	shrink.Steps(ctx, whole[1:len(whole)-1], func(part []string) bool {
		steps := slices.Concat(whole[:1], part, story{last(whole)})
		seen, err := s.like.play(s.t.Context(), steps, nil)
		if err != nil || same(last(seen), last(d.onEtcd)) {
			return false
		}
		var onEtcd []string
		for range 2 { // one play could differ by chance
			if onEtcd, err = s.etcd.play(s.t.Context(), steps, nil); err != nil || same(last(seen), last(onEtcd)) {
				return false
			}
		}
		d = difference{steps, seen, onEtcd}
		return true
	})
	return d
}
