package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/internal/child"
)

// A processor of a virtual machine may stand still for some milliseconds while the host does something else. This
// delays the programs on that processor, and other programs that wait for them. Such a delay must not count as latency
// of a server.
//
// To detect such standstills, a thread for each processor runs with the highest priority and sleeps for short times. If
// it wakes up late, its processor stood still. These threads run in a separate process, so that Go's scheduler cannot
// delay them.

// standstillCommand is the argument that makes bench only report standstills.
const standstillCommand = "tell-standstills"

// Interrupts and system calls delay even a thread with the highest priority, but by less than shortestStandstill.
// Shorter delays are therefore ignored.
const (
	watchPause         = time.Millisecond
	shortestStandstill = 5 * time.Millisecond
)

// standstill is an interval in which a processor did not run. It starts when the processor should have woken up a
// thread. The processor may have stopped earlier, by up to watchPause.
type standstill struct{ from, to time.Time }

type standstills struct {
	process *exec.Cmd
	told    sync.WaitGroup
	mu      sync.Mutex
	all     []standstill // in order, without overlaps
	// counted holds the intervals that the report covers. If it is empty, the report covers everything.
	counted []standstill
}

// watchMachine starts to record standstills until stop is called.
func watchMachine(ctx context.Context) (*standstills, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	s := &standstills{process: exec.CommandContext(ctx, self, standstillCommand)}
	s.process.SysProcAttr = child.Attributes(false)
	lines, err := s.process.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := s.process.Start(); err != nil {
		return nil, err
	}
	s.told.Go(func() {
		for scanner := bufio.NewScanner(lines); scanner.Scan(); {
			var at, took int64
			if _, err := fmt.Sscan(scanner.Text(), &at, &took); err == nil {
				from := time.Unix(0, at)
				s.add(standstill{from, from.Add(time.Duration(took))})
			}
		}
	})
	return s, nil
}

// add adds a standstill that ended after all others, and merges it with those that it overlaps.
func (s *standstills) add(one standstill) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n := len(s.all); n > 0 && !s.all[n-1].to.Before(one.from); n-- {
		if last := s.all[n-1]; last.from.Before(one.from) {
			one.from = last.from
		}
		s.all = s.all[:n-1]
	}
	s.all = append(s.all, one)
}

// with returns the standstills so far, together with those of the intervals that are long enough to count as one.
func (s *standstills) with(intervals []standstill) *standstills {
	s.mu.Lock()
	all := slices.Concat(s.all, intervals)
	s.mu.Unlock()
	slices.SortFunc(all, func(a, b standstill) int { return a.to.Compare(b.to) })
	merged := &standstills{}
	for _, one := range all {
		if one.to.Sub(one.from) > shortestStandstill {
			merged.add(one)
		}
	}
	return merged
}

// stop ends the recording and returns a report.
func (s *standstills) stop() string {
	_ = s.process.Process.Kill()
	s.told.Wait()
	err := s.process.Wait()
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.Exited() { // the process had failed before it was killed
		return "standstills of the machine could not be measured, because that needs permission for SCHED_FIFO"
	}
	return s.report()
}

func (s *standstills) report() string {
	n, longest := 0, time.Duration(0)
	for _, one := range s.all {
		if len(s.counted) == 0 || slices.ContainsFunc(s.counted, one.overlaps) {
			n++
			longest = max(longest, one.to.Sub(one.from))
		}
	}
	report := fmt.Sprintf("processors stood still %d times, for at most %v", n, longest.Round(100*time.Microsecond))
	if len(s.counted) > 0 {
		report += ", while requests were measured beside maintenance; that time is not part of their waits"
	}
	return report
}

func (s standstill) overlaps(other standstill) bool {
	return s.from.Before(other.to) && other.from.Before(s.to)
}

// count includes an interval in the report.
func (s *standstills) count(from, to time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counted = append(s.counted, standstill{from, to})
}

// within returns the total time for which a processor stood still during an interval.
func (s *standstills) within(from, to time.Time) time.Duration {
	if s == nil {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	total := time.Duration(0)
	for _, one := range s.all {
		begin, end := one.from, one.to
		if begin.Before(from) {
			begin = from
		}
		if end.After(to) {
			end = to
		}
		total += max(0, end.Sub(begin))
	}
	return total
}
