package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// loopAttempts is the number of hopeless attempts that make a loop.
const loopAttempts = 20

const keepsAsking = "keeps asking for revision %d, which will never return"

// watchLoops finds watchers that keep asking for the same compacted revision.
func (t Test) watchLoops() (causes []Cause) {
	type attempt struct {
		subject  string
		revision int64
	}
	attempts, watchers, left := map[int64]attempt{}, map[string]int{}, map[attempt]int{}
	for _, f := range t {
		switch a := attempts[f.Watcher]; {
		case f.Kind == Watch:
			attempts[f.Watcher] = attempt{f.Keys.Text(), f.Revision}
			watchers[f.Keys.Text()]++
		case f.Kind == WatchEnd && f.Error == ByCompaction && f.Fault == "" && a.revision > 0:
			if _, known := left[a]; !known {
				left[a] = watchers[a.subject] * loopAttempts // each watcher of these keys has to find out by itself
			}
			if left[a]--; left[a] == 0 {
				text := fmt.Sprintf("the watcher of %s %s, and "+keepsAsking, a.subject, ByCompaction, a.revision)
				causes = append(causes, Cause{Rule: WatchLoop, Subject: a.subject, Remedy: watcherRemedy, Text: text})
			}
		}
	}
	return causes
}

// Interrupts reports whether the fact is the end of a watcher that its client has not asked for.
func (f Fact) Interrupts() bool { return f.Kind == WatchEnd && f.Error != "" }

func (t Test) watcherCauses() []Cause {
	starts := t.examine(func(f Fact) bool { return f.Kind == Watch }, t.afterStart)
	return append(starts, t.examine(Fact.Interrupts, t.afterInterruption)...)
}

// sameWatch reports whether the other fact starts a watcher of the same client and keys as f.
func (f Fact) sameWatch(other Fact) bool {
	return other.Kind == Watch && other.Client == f.Client && other.equal(f.Keys)
}

// listedBy reports whether the other fact is a read of the keys of the watcher f, by its client.
func (f Fact) listedBy(other Fact) bool {
	isRange := len(other.End) > 0
	return other.succeeded("get") && other.Client == f.Client && other.Overlaps(f.Keys) && (isRange || len(f.End) == 0)
}

// afterStart examines the revision at which the watcher in fact i starts.
func (t Test) afterStart(i int) Cause {
	w := t[i]
	if t[i:].any(w.listedBy) {
		return Cause{}
	}
	c := Cause{Subject: w.Keys.Text()}
	earlier, list := t.previous(i, w.sameWatch), t.previous(i, w.listedBy)
	switch {
	case w.Revision > w.Current+1 && earlier >= 0 && t[earlier:i].Has(Restored):
		missed := t[i:].change(w.Keys, 0, w.Revision)
		c.Rule, c.Remedy = FutureWatch, restoreRemedy
		c.Text = fmt.Sprintf("the watcher of %s waits for revision %d, although the cluster has gone back to revision %d%s",
			c.Subject, w.Revision, w.Current, neverLearned(missed))
	case w.Revision == 0 && list > earlier:
		if missed := t[list:].unknownTo(t[list]).change(w.Keys, 0, w.Current+1); missed != nil {
			c.Rule, c.Remedy = LateWatch, watcherRemedy
			c.Text = fmt.Sprintf("the watcher of %s did not start at the revision of its list%s",
				c.Subject, neverLearned(missed))
		}
	}
	return c
}

// unknownTo returns the facts without those of the client of a call, because a client knows its own changes. It keeps
// all facts if the call came through the shared ports, where several clients have one name.
func (t Test) unknownTo(call Fact) Test {
	if !call.OwnEndpoints {
		return t
	}
	return slices.DeleteFunc(slices.Clone(t), func(f Fact) bool { return f.Client == call.Client })
}

// slowRestart is the time after which a new watcher of the same keys more likely belongs to the next test.
const slowRestart = 2 * time.Second

// afterInterruption examines what a client has done after fact i has ended its watcher.
func (t Test) afterInterruption(i int) Cause {
	end := t[i]
	c := Cause{Subject: end.Keys.Text(), Remedy: watcherRemedy, Since: end.At}
	c.Text = fmt.Sprintf("the watcher of %s %s, and ", c.Subject, end.Error)
	// A watcher that begins at a compacted revision also lacks changes from before its start.
	unseen, from := t[i:], int64(0)
	start := t.previous(i, func(f Fact) bool { return f.Kind == Watch && f.Watcher == end.Watcher })
	if start >= 0 && t[start].Revision > 0 && end.Error == ByCompaction && end.Fault == "" {
		unseen, from = t, t[start].Revision
	}
	listed, next := t[i:].any(end.listedBy), t.next(i, end.sameWatch)
	if first, attempts := t.refusals(i); next < 0 && attempts > 2 && !listed { // a loop that backs off
		c.Rule, c.Since, c.Waited = EndedWatch, t[first].At, t.remaining(first)
		c.Text += fmt.Sprintf(keepsAsking, end.Revision)
		return c
	}
	if next < 0 {
		c.Rule, c.Waited, c.Text = EndedWatch, t.remaining(i), c.Text+"was not started again"
		if t.takesLock(i) {
			c.Doubt = fmt.Sprintf("the test may not allow for a delay: the watcher of %s has ended, but its client "+
				"has then taken a lock", c.Subject)
		} else if !listed {
			c.Text += neverLearned(unseen.change(end.Keys, from, 1<<62))
		}
		return c
	}
	resumed := cmp.Or(t[next].Revision, t[next].Current+1)
	switch missed, waited := unseen.change(end.Keys, from, resumed), t[next].At.Sub(end.At); {
	case missed == nil && start >= 0 && t[start].Revision == 0 && !t.Has(Restored):
		if old := t.change(end.Keys, resumed, t[start].Current+1); old != nil {
			c.Rule, c.Remedy = Replayed, replayRemedy
			c.Text += fmt.Sprintf("started again at revision %d, so it received a change of %s from before its start",
				resumed, old.Keys.Text())
		}
	case missed == nil:
	case !listed:
		c.Rule = SkippedGap
		c.Text += fmt.Sprintf("started again at revision %d without a new list%s", resumed, neverLearned(missed))
	case waited > slowRestart:
		c.Rule, c.Waited = EndedWatch, waited
		c.Text += fmt.Sprintf("was not started again for %v", waited.Truncate(time.Second))
	case missed.Kind == Deleted && t[i:t.next(i, end.listedBy)].any(missed.undoneBy):
		c.Rule = SkippedGap // the list may belong to the next test
		c.Text += "no list followed before the key was written again" + neverLearned(missed)
	case missed.Kind == Deleted:
		c.Rule = Relisted
		c.Text += fmt.Sprintf("no event said that %s was deleted; its client must drop the keys that its new list lacks",
			missed.Keys.Text())
	}
	return c
}

// takesLock reports whether the watcher that ends in fact i seems to have waited for a lock, which its client has then
// got without it: a watched key is deleted, and the client writes under a condition. A waiter either watches the key
// that it wants to write, or only that of its predecessor.
func (t Test) takesLock(i int) bool {
	end := t[i]
	deleted := t.change(end.Keys, 0, 1<<62)
	return deleted != nil && deleted.Kind == Deleted && t[i:].any(func(f Fact) bool {
		return f.Kind == Written && f.Conditional && f.Client == end.Client && f.Revision > deleted.Revision &&
			(len(end.End) == 0 || f.Overlaps(deleted.Keys))
	})
}

// Abandoned returns the ends of the watchers that their clients have closed soon after starting them again. Such a
// watcher may not have caught up.
func (t Test) Abandoned(soon time.Duration) (ends []Fact) {
	for i, n := t.previous(len(t), Fact.Interrupts), 0; i >= 0 && n < mostExamined; n++ {
		if again := t.next(i, t[i].sameWatch); again >= 0 && t.next(again, t[i].sameWatch) < 0 {
			end := t.next(again, func(f Fact) bool { return f.Kind == WatchEnd && f.Watcher == t[again].Watcher })
			if end >= 0 && !t[end].Interrupts() && t[end].At.Sub(t[again].At) < soon {
				ends = append(ends, t[end])
			}
		}
		i = t.previous(i, Fact.Interrupts)
	}
	return ends
}

// refusals counts the watchers like the one that ends in fact i that have asked for the same compacted revision, each
// after the end of the one before. first is the index of the earliest end.
func (t Test) refusals(i int) (first, count int) {
	end := t[i]
	same := func(f Fact) bool { return f.Error == ByCompaction && f.equal(end.Keys) && f.Revision == end.Revision }
	for ; i >= 0 && end.Revision > 0 && same(t[i]); count++ {
		first = i
		i = t.previous(t.previous(i, func(f Fact) bool { return f.Kind == Watch && f.Watcher == t[first].Watcher }), same)
	}
	return first, count
}

// undoneBy reports whether the other fact writes a key that f has deleted.
func (f Fact) undoneBy(other Fact) bool {
	return other.Kind == Written && other.Revision > f.Revision && f.has(other.Key)
}

// change returns a change of the keys with a revision in [from, to), or nil. It prefers a deletion, and then the last.
func (t Test) change(keys Keys, from, to int64) (found *Fact) {
	for i := range t {
		f := &t[i]
		better := f.Kind == Deleted || f.Kind == Written && (found == nil || found.Kind == Written)
		if better && f.Revision >= from && f.Revision < to && f.Overlaps(keys) {
			found = f
		}
	}
	return found
}

func neverLearned(change *Fact) string {
	if change == nil {
		return ""
	}
	return fmt.Sprintf(", so it never learned that %s was %s", change.Keys.Text(), change.Kind)
}
