package linearizability

import (
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"
)

// transaction is one revision of the log.
type transaction struct {
	events []Event
	seen   int64         // sequence number of the first watch response with this revision
	seenAt time.Duration // time of the first watch response with this revision
	op     *Op           // request that created the revision; nil if it is not known yet, or if a lease expired
}

// version is the state of a key after a change. mod is the revision of that change.
type version struct {
	kv   KV
	mod  int64
	gone bool
}

// log holds the changes of each revision, as the watchers received them.
type log struct {
	first, last int64 // inclusive
	// transactions has the revisions that watchers have received. A restore skips billions of others.
	transactions map[int64]*transaction
	revisions    []int64              // those that have events, and those of the restores; ascending
	versions     map[string][]version // ascending
	holes        []hole               // one for each restore
}

// at returns a revision of the log, or nil if the log does not contain it.
func (l *log) at(rev int64) *transaction {
	if rev < l.first || rev > l.last {
		return nil
	}
	if l.transactions[rev] == nil {
		l.transactions[rev] = &transaction{}
	}
	return l.transactions[rev]
}

// next returns the lowest revision above rev that has events or is that of a restore, or l.last+1.
func (l *log) next(rev int64) int64 {
	if i, _ := slices.BinarySearch(l.revisions, rev+1); i < len(l.revisions) {
		return l.revisions[i]
	}
	return l.last + 1
}

// state returns a key-value pair as of a revision, and whether it existed.
func (l *log) state(key string, rev int64) (KV, bool) {
	all := l.versions[key]
	i := sort.Search(len(all), func(i int) bool { return all[i].mod > rev })
	if i == 0 || all[i-1].gone {
		return KV{}, false
	}
	return all[i-1].kv, true
}

// states returns all pairs that existed at a revision, sorted by key.
func (l *log) states(rev int64) []KV {
	var out []KV
	for key := range l.versions {
		if kv, ok := l.state(key, rev); ok {
			out = append(out, kv)
		}
	}
	slices.SortFunc(out, func(a, b KV) int { return strings.Compare(a.Key, b.Key) })
	return out
}

// firstRevision is the revision of the first write to an empty store.
const firstRevision = 2

// buildLog merges the events of all watchers of all keys into the log, and replays it.
func (c *checker) buildLog() {
	l := &log{first: firstRevision, last: c.history.Final, versions: map[string][]version{}}
	c.log = l
	l.transactions = map[int64]*transaction{}
	for _, w := range c.history.Watches {
		for _, b := range w.Batches {
			c.mergeBatch(w, b)
		}
	}
	for rev, tx := range l.transactions {
		if len(tx.events) > 0 {
			l.revisions = append(l.revisions, rev)
		}
	}
	for _, r := range c.history.Restores {
		if r.Rev <= l.last {
			l.revisions = append(l.revisions, r.Rev)
		}
	}
	slices.Sort(l.revisions)
	l.revisions = slices.Compact(l.revisions)
	c.report.Revisions = int64(len(l.revisions))
	c.findHoles()
	c.checkGapAfter(l.first - 1)
	for _, rev := range l.revisions {
		c.checkGapAfter(rev)
		if c.replayRestore(rev) {
			continue
		}
		for _, ev := range l.at(rev).events {
			c.replay(rev, ev)
		}
	}
}

// checkGapAfter checks that only a restore skips revisions after rev.
func (c *checker) checkGapAfter(rev int64) {
	l := c.log
	from, to := rev+1, l.next(rev)-1
	if from <= to && !slices.ContainsFunc(l.holes, func(h hole) bool { return h.first <= from && to < h.Rev }) {
		c.violate("missing revision",
			"no watcher of all keys received an event of the revisions %d to %d; the last one is %d", from, to, l.last)
	}
}

// mergeBatch adds the events of one response to the log. A watcher of a single key may receive only some of the events
// of a revision. Its responses are therefore used only to record when the revision was first seen.
func (c *checker) mergeBatch(w *Watch, b Batch) {
	for group := range revisionsOf(b.Events) {
		rev := group[0].KV.Mod
		tx := c.log.at(rev)
		if tx == nil {
			if rev < c.log.first {
				c.violate("impossible revision", "watch %d (%s): an event at revision %d", w.ID, w.Watcher, rev)
			}
			continue
		}
		if tx.seen == 0 || b.Seq < tx.seen {
			tx.seen, tx.seenAt = b.Seq, b.At
		}
		if w.Key != "" {
			continue
		}
		// The most complete response counts. A watcher that received fewer events fails its own check.
		if len(group) > len(tx.events) {
			tx.events = group
		}
	}
}

// revisionsOf splits events into groups of the same revision.
func revisionsOf(events []Event) func(func([]Event) bool) {
	return func(yield func([]Event) bool) {
		for from := 0; from < len(events); {
			to := from + 1
			for to < len(events) && events[to].KV.Mod == events[from].KV.Mod {
				to++
			}
			if !yield(events[from:to]) {
				return
			}
			from = to
		}
	}
}

// replay applies one event to the versions of its key, and checks the create revision and the version in the event.
func (c *checker) replay(rev int64, ev Event) {
	l, kv := c.log, ev.KV
	before, existed := l.state(kv.Key, rev)
	next := version{kv: kv, mod: rev}
	switch {
	case ev.Delete:
		next.gone = true
		if !existed {
			c.violate("impossible delete", "revision %d deletes %s, which did not exist", rev, kv.Key)
		}
	case !existed && (kv.Create != rev || kv.Version != 1):
		c.violate("wrong pair", "revision %d creates %s with create revision %d and version %d", rev, kv.Key, kv.Create, kv.Version)
	case existed && (kv.Create != before.Create || kv.Version != before.Version+1):
		c.violate("wrong pair", "revision %d puts %s with create revision %d and version %d; before: %d and %d",
			rev, kv.Key, kv.Create, kv.Version, before.Create, before.Version)
	}
	l.versions[kv.Key] = append(l.versions[kv.Key], next)
}

// describe formats the events of a revision.
func describe(events []Event) string {
	if len(events) == 0 {
		return "nothing"
	}
	s := ""
	for i, ev := range events {
		if i > 0 {
			s += ", "
		}
		if ev.Delete {
			s += "delete " + ev.KV.Key
		} else {
			s += fmt.Sprintf("%s=%s", ev.KV.Key, ev.KV.Value)
		}
	}
	return s
}
