package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// sample is a request of an open loop, or an event that a watcher has received.
type sample struct {
	due     time.Time
	took    time.Duration // latency, counted from due
	refused int           // number of refusals before the answer
	err     error
}

// samples holds the samples of one kind of request.
type samples struct {
	mu  sync.Mutex
	all []sample
}

func (s *samples) add(one sample) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, one)
}

// beforeAndDuring returns the latencies of two groups of requests: those before an operation, and those that the
// operation may have delayed. The operation lasted from start to end. The first group was answered in the interval
// [from, start). The second group was due before the end, and was answered after the start.
//
// Times at which a processor stood still do not count as latency.
func (s *samples) beforeAndDuring(from, start, end time.Time, machine *standstills) (before, during *latencies) {
	before, during = newLatencies(), newLatencies()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.all {
		answered, in := one.due.Add(one.took), during
		if answered.Before(from) || !one.due.Before(end) {
			continue
		}
		if answered.Before(start) {
			in = before
		}
		in.record(one.took-machine.within(one.due, answered), one.err)
		in.refused += one.refused
	}
	return before, during
}

// longestWaits lists the longest waits between from and to. Each has the time at which it began, so that the reason can
// be found in the logs of the servers. A stall delays many requests, so only the longest wait in each tenth of a second
// is listed.
func (s *samples) longestWaits(from, to time.Time, machine *standstills) string {
	const most = 5
	s.mu.Lock()
	defer s.mu.Unlock()
	longest := map[time.Duration]sample{}
	for _, one := range s.all {
		if one.due.Add(one.took).Before(from) || !one.due.Before(to) {
			continue
		}
		one.took -= machine.within(one.due, one.due.Add(one.took))
		tenth := one.due.Sub(from).Truncate(100 * time.Millisecond)
		if one.took > longest[tenth].took {
			longest[tenth] = one
		}
	}
	waits := slices.SortedFunc(maps.Values(longest), func(a, b sample) int { return cmp.Compare(b.took, a.took) })
	var text []string
	for _, one := range waits[:min(most, len(waits))] {
		text = append(text, fmt.Sprintf("%v at %s", one.took.Round(100*time.Microsecond), one.due.UTC().Format("15:04:05.000")))
	}
	return strings.Join(text, ", ")
}
