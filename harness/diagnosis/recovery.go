package diagnosis

import (
	"fmt"
	"slices"
)

// Damage is something that a fault has done to a client.
type Damage struct {
	// Fact is a call that has failed, the end of a watcher, the write of a key whose lease has expired, or Filled.
	Fact Fact
	// Repair is the later fact that makes up for it, or nil. It may also be the next step of the test.
	Repair *Fact
	// Lack says what has not happened if there is no repair, and what a test must do to find out whether that matters.
	Lack string
}

// Damages returns what faults have done to the clients of a test.
func (t Test) Damages() (all []Damage) {
	add := func(f Fact, repair int, format string, args ...any) {
		d := Damage{Fact: f, Lack: fmt.Sprintf(format, args...)}
		if repair >= 0 {
			d.Repair = &t[repair]
		}
		all = append(all, d)
	}
	for i, f := range t {
		switch {
		case len(all) >= mostExamined:
		case f.Interrupts():
			add(f, t.watchesAgain(i), "the watcher of %s was not seen to recover; a test must wait until its program "+
				"shows each change", f.Keys.Text())
		case f.Failed():
			add(f, t.triesAgain(i), "the %s failed, and was not repeated; a test must check its result", f.Text())
		case f.Kind == Filled:
			add(f, t.hasSpaceAgain(i), "the cluster still refuses writes; a test must run a job, and then write")
		case f.Kind == Expired:
			put := t.previous(i, func(w Fact) bool { return w.Kind == Written && w.Lease == f.Lease })
			if put >= 0 {
				again := t.next(i, func(w Fact) bool { return w.Kind == Written && w.Lease != 0 && w.Client == t[put].Client })
				add(t[put], again, "%s has not returned after its lease expired; a test must check that it does, or "+
					"that its owner stops", t[put].Keys.Text())
			}
		}
	}
	return all
}

// watchesAgain returns the index of the watcher that replaces the one in fact i without a loss, or -1.
func (t Test) watchesAgain(i int) int {
	// The test may end before a member has refused the new watcher. If history was lost, only a list is proof.
	// The fault "compacted" keeps the history, and so accepts a new watcher that a real compaction would refuse.
	lost := t[i].Error == ByCompaction ||
		t.any(func(f Fact) bool { return f.Kind == Restored || f.Kind == Struck && f.Fault == "gap" })
	harmless := []Rule{Unexplained, Relisted, Replayed}
	if lost && !t[i:].any(t[i].listedBy) || !slices.Contains(harmless, t.afterInterruption(i).Rule) {
		return -1
	}
	if lost { // a watcher that continues at its old revision does not count
		return t.next(i, func(f Fact) bool {
			return t[i].sameWatch(f) && (f.Revision == 0 || f.Revision == f.Current || f.Revision == f.Current+1)
		})
	}
	return t.next(i, t[i].sameWatch)
}

// triesAgain returns the index of the call that repeats the one in fact i, or that looks for its effect, or -1.
func (t Test) triesAgain(i int) int {
	call := t[i]
	again := t.next(i, func(f Fact) bool { return call.sameCall(f) && (!f.Failed() || f.Op == "compact" && call.Applied) })
	if again < 0 && call.Applied && call.Write {
		return t.next(i, call.listedBy)
	}
	return again
}

// hasSpaceAgain returns the index of the first fact after i with which a full cluster accepts writes, or -1.
func (t Test) hasSpaceAgain(i int) int {
	var space Space
	for n, f := range t {
		if space.Follow(f); n > i && !space.Raised && len(space.Full) == 0 {
			return n
		}
	}
	return -1
}
