package steps

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// step returns the kind of a change: the system call and the file, without numbers that vary.
func (v *victim) step(c proc.Change) string { return nameless(v.names.Replace(c.String())) }

var changing = regexp.MustCompile(`[0-9a-f]{8,}|[0-9]+`)

func nameless(text string) string { return changing.ReplaceAllString(text, "#") }

// ordinary reports whether a change also happens without maintenance, on its own or with every put. This package leaves
// out such changes, because tests/e2e and tests/crash cover them.
func ordinary(step string) bool {
	call, file, _ := strings.Cut(step, " ")
	return strings.HasPrefix(file, "data/member/wal/") ||
		file == "data/member/snap/db" && (call == "write" || call == "sync" || call == "size")
}

// steps lists the changes that an operation makes, in order, and how often it makes each of them.
type steps struct {
	names []string
	times map[string]int
}

func (s *steps) add(name string) {
	if !ordinary(name) {
		s.addAny(name)
	}
}

func (s *steps) addAny(name string) {
	if s.times == nil {
		s.times = map[string]int{}
	}
	if s.times[name]++; s.times[name] == 1 {
		s.names = append(s.names, name)
	}
}

// moment selects when a member is killed: immediately before it executes a step for the n-th time.
type moment struct {
	step string
	n    int
}

// moments returns the first occurrence of each step. A long test also gets all further occurrences, in random order.
func (s *steps) moments(t *testing.T) (all []moment) {
	for _, name := range s.names {
		all = append(all, moment{name, 1})
	}
	if !longrun.Asked(t) {
		return all
	}
	firsts := len(all)
	for _, name := range s.names {
		for i := 2; i <= s.times[name]; i++ {
			all = append(all, moment{name, i})
		}
	}
	others := all[firsts:]
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	return all
}

// fewMoments is the number of moments for which `make test ALL=1` has time.
const fewMoments = 4

// killMoments selects the moments at which a member is killed. A long test uses all of them. Other tests use the first
// occurrence of each required step, and a few moments that are spread over the operation.
func (s *steps) killMoments(t *testing.T, required ...string) (selected []moment) {
	all := s.moments(t)
	every := (len(all) + fewMoments - 1) / fewMoments
	for i, m := range all {
		if longrun.Asked(t) || i%every == every/2 || slices.Contains(required, m.step) {
			selected = append(selected, m)
		}
	}
	return selected
}

// ongoing is an operation that has been started.
type ongoing struct {
	// over reports whether the operation has ended.
	over func() bool
	// finish waits until the operation has succeeded, even if the member was killed and restarted meanwhile.
	finish func()
}

// everyChange kills the member at the moments that killMoments selects, each time in a new run of the operation. Every
// run must still succeed and leave no temporary files. The test fails unless the member was killed at each of the given
// steps.
func (v *victim) everyChange(operation func() ongoing, check func(), must ...string) {
	v.t.Helper()
	end := time.Now().Add(longrun.Length(v.t, 0) / 6)
	recorded := v.record(operation)
	for _, name := range must {
		if recorded.times[name] == 0 {
			v.t.Errorf("the operation has no step %q:\n%s", name, strings.Join(recorded.names, "\n"))
		}
	}
	tried, hits, missed := 0, 0, []string(nil)
	for i, at := range recorded.killMoments(v.t, must...) {
		if i >= len(recorded.names) && time.Now().After(end) {
			break
		}
		tried++
		o, hit := v.killAt(at, operation)
		o.finish()
		v.tidy()
		check()
		if v.t.Failed() {
			v.t.Fatalf("failed after a kill instead of %q, occurrence %d", at.step, at.n)
		}
		if hit {
			hits++
		} else if missed = append(missed, at.step); slices.Contains(must, at.step) && at.n == 1 {
			v.t.Errorf("the step %q did not occur again", at.step)
		}
	}
	v.t.Logf("%d kills, %d kinds of steps, %d writes acknowledged; steps that did not occur again: %q", hits, len(recorded.names),
		v.load.Count(), missed)
	if hits < tried/2 {
		v.t.Errorf("of %d moments, only %d occurred again; the steps are\n%s", tried, hits, strings.Join(recorded.names, "\n"))
	}
}

// record runs an operation without a kill and returns its steps.
func (v *victim) record(operation func() ongoing) (s steps) {
	v.t.Helper()
	v.watch.Ask(func(c proc.Change) bool { s.add(v.step(c)); return false })
	operation().finish()
	v.tidy()
	v.watch.Ask(nil)
	return s
}

// killAt kills the member when the operation reaches a moment, and restarts the member. hit is false if the operation
// did not reach that moment.
func (v *victim) killAt(at moment, operation func() ongoing) (o ongoing, hit bool) {
	v.t.Helper()
	if o, hit = v.dieAt(at, operation); hit {
		v.m.Restart()
	}
	return o, hit
}

// dieAt is like killAt, but does not restart the member.
func (v *victim) dieAt(at moment, operation func() ongoing) (o ongoing, hit bool) {
	v.t.Helper()
	dying := v.arm(at)
	o = operation()
	for over, pause := false, 10*time.Millisecond; !over; pause = min(2*pause, longestPause) {
		select {
		case <-dying:
			over = true
		case <-time.After(pause):
			if over = o.over(); over {
				v.tidy()
			}
		}
	}
	return o, v.disarm(dying)
}

// arm makes the member die at a moment. The returned channel is closed when that happens.
func (v *victim) arm(at moment) (dying chan struct{}) {
	dying = make(chan struct{})
	times := 0
	v.watch.Ask(func(c proc.Change) bool {
		if v.step(c) == at.step {
			times++
		}
		if times < at.n {
			return false
		}
		close(dying)
		return true
	})
	return dying
}

// disarm cancels the kill that arm has prepared. If the member is already being killed, disarm waits until it has ended
// and returns true.
func (v *victim) disarm(dying chan struct{}) (dead bool) {
	v.t.Helper()
	v.watch.Ask(nil)
	select {
	case <-dying:
		v.m.Kill() // also waits until the process has ended
		return true
	default:
		return false
	}
}

// tidy waits until there are no temporary files.
func (v *victim) tidy() {
	v.t.Helper()
	for end, pause := time.Now().Add(patience), 5*time.Millisecond; ; pause = min(2*pause, longestPause) {
		left := leftovers(v.m)
		if len(left) == 0 {
			return
		}
		if time.Now().After(end) {
			v.t.Errorf("temporary files that were not removed: %v", left)
			return
		}
		select {
		case <-v.m.Exited():
			return // the member has ended, so its next start must remove the files
		case <-time.After(pause):
		}
	}
}
