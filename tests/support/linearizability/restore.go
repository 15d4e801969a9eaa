package linearizability

import (
	"maps"
	"slices"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Restore is the return of the whole store to an earlier state, while the clients continue.
//
// The restored state has a new revision, above all earlier ones, which is also the compacted revision. The revision
// before it is never used. A restore has no events, and cancels all watches. So the last revisions before it may have
// reached no watcher. They are a hole in the log, and the answers with these revisions are checked only for their order.
type Restore struct {
	To  int64 `json:"to"`  // the revision whose keys were restored
	Rev int64 `json:"rev"` // the new revision
	// The restore has taken effect between these sequence numbers; see Op.
	Call   int64 `json:"call"`
	Return int64 `json:"return"`
}

// BeginRecovery must be called before a restore or a forcing can take effect. If it has taken effect, call the result
// with the revision whose keys have returned, and with the new revision.
func (r *Recorder) BeginRecovery() (recovered func(to, rev int64)) {
	call, _ := r.now()
	return func(to, rev int64) {
		end, _ := r.now()
		r.mu.Lock()
		defer r.mu.Unlock()
		r.mu.history.Restores = append(r.mu.history.Restores, Restore{To: to, Rev: rev, Call: call, Return: end})
	}
}

// Backup records all pairs in a backup of revision rev, sorted by key. They are checked like a serializable read, and
// count as a request of the given client.
func (r *Recorder) Backup(client int, rev int64, kvs []*mvccpb.KeyValue) {
	op := &Op{Client: client, Kind: Serial, Outcome: Done, Rev: rev, KVs: pairs(kvs)}
	r.begin(op)
	r.end(op)
}

// hole is the range of revisions before a restore that have no events: from first to Rev-1.
type hole struct {
	Restore
	first int64
}

// findHoles must be called when the log has all events.
func (c *checker) findHoles() {
	l, least := c.log, c.log.first
	for _, r := range c.history.Restores {
		h := hole{r, min(least, r.Rev-1)}
		if i, _ := slices.BinarySearch(l.revisions, r.Rev-1); i > 0 {
			h.first = max(h.first, l.revisions[i-1]+1)
		}
		l.holes, least = append(l.holes, h), r.Rev+1
		c.compactions = append(c.compactions, &Op{Kind: Compact, AtRev: r.Rev, Call: r.Call})
	}
}

// unknown reports whether a revision may have existed, but has reached no watcher before a restore.
func (l *log) unknown(rev int64) bool {
	return slices.ContainsFunc(l.holes, func(h hole) bool { return h.first <= rev && rev < h.Rev-1 })
}

// era returns the number of restores up to a revision.
func (l *log) era(rev int64) (n int) {
	for n < len(l.holes) && l.holes[n].Rev <= rev {
		n++
	}
	return n
}

// replayRestore reports whether a revision has no events because of a restore. At the new revision, it applies the restore.
func (c *checker) replayRestore(rev int64) bool {
	l := c.log
	at := slices.IndexFunc(l.holes, func(h hole) bool { return h.first <= rev && rev <= h.Rev })
	if at < 0 {
		return false
	}
	h := l.holes[at]
	if events := l.at(rev).events; len(events) > 0 {
		c.violate("revision used twice", "the restore at revision %d must be above all changes: %s at %d", h.Rev, describe(events), rev)
	}
	if rev == h.Rev {
		if l.unknown(h.To) {
			c.violate("bad history", "revision %d was restored, which no watcher has received", h.To)
		}
		for key := range l.versions {
			kv, existed := l.state(key, h.To)
			if kv.Lease != 0 && c.showsWithoutLease(kv, at+1) {
				kv.Lease = 0
			}
			l.versions[key] = append(l.versions[key], version{kv: kv, mod: rev, gone: !existed})
		}
	}
	return true
}

// showsWithoutLease reports whether an answer or an event in the given era has a restored pair without its lease. An
// online restore removes the leases that its snapshot lacks. The history does not say which ones these are, so it
// requires only that all members agree.
func (c *checker) showsWithoutLease(kv KV, era int) bool {
	kv.Lease = 0
	for _, op := range c.history.Ops {
		if c.log.era(op.Rev) == era && slices.Contains(op.KVs, kv) {
			return true
		}
	}
	replacesIt := func(e Event) bool { return e.Prev != nil && *e.Prev == kv && c.log.era(e.KV.Mod) == era }
	return slices.ContainsFunc(c.history.Watches, func(w *Watch) bool {
		return slices.ContainsFunc(w.Batches, func(b Batch) bool { return slices.ContainsFunc(b.Events, replacesIt) })
	})
}

// checkWatchEnds checks that a watch from the given revision receives nothing after a restore.
func (c *checker) checkWatchEnds(w *Watch, start int64, b Batch) bool {
	reached := int64(0)
	if b.Progress {
		reached = b.Rev
	} else if len(b.Events) > 0 {
		reached = b.Events[len(b.Events)-1].KV.Mod
	}
	if c.log.era(reached) <= c.log.era(start) {
		return true
	}
	c.violate("watch survived a restore", "watch %d (%s) from %d has reached revision %d", w.ID, w.Watcher, start, reached)
	return false
}

// restoreKind is the kind of a step that gives a key its restored state.
const restoreKind Kind = "restore"

// restoreOperations returns the effects of the restores on each key.
func (c *checker) restoreOperations(client int) (out []porcupine.Operation) {
	for _, r := range c.history.Restores {
		for _, key := range slices.Sorted(maps.Keys(c.log.versions)) {
			kv, _ := c.log.state(key, r.Rev)
			out = append(out, porcupine.Operation{
				ClientId: client, Call: r.Call, Return: r.Return,
				Input: step{key: key, kind: restoreKind}, Output: answer{rev: r.Rev, changed: true, kv: kv},
			})
		}
	}
	return out
}
