package linearizability

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// checkAnswers compares every answer with the log, and every revision of the log with the requests.
func (c *checker) checkAnswers() {
	for _, op := range c.history.Ops {
		for _, w := range op.Writes {
			if other := c.byValue[w.Value]; other != nil && other != op {
				c.violate("bad history", "two requests wrote the value %s: %v; %v", w.Value, other, op)
			}
			c.byValue[w.Value] = op
		}
	}
	for _, op := range c.history.Ops {
		if op.Outcome == Done {
			c.checkAnswer(op)
		} else {
			c.checkError(op)
		}
	}
	for _, rev := range c.log.revisions {
		c.explain(rev)
	}
	for _, op := range c.history.Ops {
		if tx := c.log.at(op.Rev); op.Outcome == Done && tx != nil && tx.op != nil && tx.op.Call > op.Return {
			c.violate("wrong revision", "the answer has a revision that a later request created, %v: %v", tx.op, op)
		}
	}
}

func (c *checker) checkAnswer(op *Op) {
	if op.Rev > c.log.last || op.Rev < 1 {
		c.violate("impossible revision", "the log ends at %d: %v", c.log.last, op)
		return
	}
	if c.log.unknown(op.Rev) {
		return
	}
	switch op.Kind {
	case Put:
		c.claim(op)
	case Swap, Compare:
		before := op.Rev
		if op.changed() {
			c.claim(op)
			before--
		}
		state, _ := c.log.state(op.Key, before)
		if (state.Mod == op.Expect) != op.Succeeded {
			c.violate("wrong comparison", "the mod revision of %s was %d: %v", op.Key, state.Mod, op)
		}
		if op.Kind == Swap && !op.Succeeded {
			c.checkRead(op, op.Rev)
		}
	case Delete:
		if op.Deleted > 0 {
			c.claim(op)
		} else if kv, ok := c.log.state(op.Key, op.Rev); ok {
			c.violate("stale read", "%s existed with mod revision %d: %v", op.Key, kv.Mod, op)
		}
	case Get, Serial:
		c.checkRead(op, op.Rev)
	case Past:
		c.checkRead(op, op.AtRev)
	case Lock:
		c.checkGrant(op)
	case Revoke:
		c.checkEnd(op.Lease, op.Rev)
	case Compact:
		if op.AtRev > op.Rev {
			c.violate("impossible revision", "a compaction above the current revision succeeded: %v", op)
		}
	}
}

// checkEnd checks that a lease has no keys left at the revision at which it ended.
func (c *checker) checkEnd(lease, rev int64) {
	for key := range c.log.versions {
		if kv, ok := c.log.state(key, rev); ok && kv.Lease == lease {
			c.violate("key outlived its lease", "lease %x ended at revision %d, but %s is still attached to it", lease, rev, key)
		}
	}
}

// checkRead compares the result of a read with the log at a revision.
func (c *checker) checkRead(op *Op, rev int64) {
	var want []KV
	if op.Key == "" {
		want = c.log.states(rev)
	} else if kv, ok := c.log.state(op.Key, rev); ok {
		want = []KV{kv}
	}
	if !slices.Equal(want, op.KVs) {
		c.violate("wrong read", "at revision %d the log has %v: %v", rev, want, op)
	}
}

// checkError checks that a correct store may return the error of a failed request. The error must be the result of a
// fault, of a lease that has ended, or of a compaction.
func (c *checker) checkError(op *Op) {
	allowed := []string{"Unavailable", "DeadlineExceeded", "Canceled"}
	switch op.Kind {
	case Put, Renew, Revoke:
		allowed = append(allowed, "NotFound")
	case Past, Compact, Swap:
		if op.AtRev != 0 {
			allowed = append(allowed, "OutOfRange")
		}
	case Lock:
		allowed = append(allowed, "Unknown") // as in etcd, the service drops the codes
	case Grant:
		allowed = append(allowed, "FailedPrecondition") // the client retried the grant, and the lease exists already
	}
	if strings.Contains(op.Err, "mvcc: database space exceeded") { // a disk is full
		allowed = append(allowed, "ResourceExhausted")
	}
	if op.Code != "" && !slices.Contains(allowed, op.Code) {
		c.violate("unexpected error", "%s: %v", op.Code, op)
	}
	if op.Kind == Past && op.Compacted && !c.compactionAsked(op.AtRev+1, op.Return) {
		c.violate("history lost", "no client had requested this compaction: %v", op)
	}
}

// compactionAsked reports whether a client had requested a compaction at rev or at a higher revision by the time of the
// event with the sequence number seq.
func (c *checker) compactionAsked(rev, seq int64) bool {
	for _, op := range c.compactions {
		if op.AtRev >= rev && op.Call < seq {
			return true
		}
	}
	return false
}

// expected returns the events that a write creates if it takes effect.
func (op *Op) expected() []Event {
	if op.Kind == Delete {
		return []Event{{Delete: true, KV: KV{Key: op.Key}}}
	}
	var out []Event
	for _, w := range op.Writes {
		out = append(out, Event{KV: KV{Key: w.Key, Value: w.Value, Lease: w.Lease}})
	}
	return out
}

// madeBy reports whether a write would create exactly these events, in this order.
func madeBy(op *Op, events []Event) bool {
	return slices.EqualFunc(op.expected(), events, func(a, b Event) bool {
		return a.Delete == b.Delete && a.KV.Key == b.KV.Key && a.KV.Value == b.KV.Value && a.KV.Lease == b.KV.Lease
	})
}

// claim finds the revision that an answered write has created, and records the write as its cause.
func (c *checker) claim(op *Op) {
	tx := c.log.at(op.Rev)
	switch {
	case tx == nil:
		c.violate("impossible revision", "%v", op)
	case tx.op != nil:
		c.violate("duplicate revision", "%d: %v; %v", op.Rev, tx.op, op)
	case !madeBy(op, tx.events):
		c.violate("lost write", "revision %d has the changes %s: %v", op.Rev, describe(tx.events), op)
	default:
		tx.op = op
		c.checkSight(tx, op)
	}
}

func (c *checker) checkSight(tx *transaction, op *Op) {
	if tx.seen < op.Call {
		c.violate("seen before the request", "at sequence number %d: %v", tx.seen, op)
	}
}

// explain finds the cause of a revision that no answered write has created. This is either a write without an answer or
// the end of a lease.
func (c *checker) explain(rev int64) {
	tx := c.log.at(rev)
	if tx.op != nil || len(tx.events) == 0 {
		return
	}
	if isLockKey(tx.events[0].KV.Key) {
		c.explainLock(rev, tx)
		return
	}
	if !tx.events[0].Delete {
		c.explainWrite(rev, tx)
		return
	}
	if len(tx.events) == 1 {
		for _, op := range c.unknownDeletes {
			if op.Call < tx.seen && op.Key == tx.events[0].KV.Key {
				// Any delete of this key without an answer may have created this revision. The check does not remember
				// which one, so it does not notice if a single delete takes effect twice. To clients, this looks like
				// two deletes.
				c.report.Happened++
				return
			}
		}
	}
	c.explainExpiry(rev, tx)
}

func (c *checker) explainWrite(rev int64, tx *transaction) {
	op := c.byValue[tx.events[0].KV.Value]
	switch {
	case op == nil:
		c.violate("unexplained write", "revision %d: %s", rev, describe(tx.events))
	case op.Outcome == Refused:
		c.violate("refused write took effect", "at revision %d: %v", rev, op)
	case op.Outcome == Done:
		c.violate("write took effect twice", "or at another revision than its answer says: at revision %d: %v", rev, op)
	case c.happened[op]:
		c.violate("write took effect twice", "again at revision %d: %v", rev, op)
	case !madeBy(op, tx.events):
		c.violate("torn write", "revision %d has the changes %s: %v", rev, describe(tx.events), op)
	default:
		c.report.Happened++
		c.happened[op] = true
		tx.op = op
		c.checkSight(tx, op)
		if op.Kind == Swap {
			if kv, _ := c.log.state(op.Key, rev-1); kv.Mod != op.Expect {
				c.violate("wrong comparison", "the mod revision of %s was %d before revision %d: %v", op.Key, kv.Mod, rev, op)
			}
		}
	}
}

// explainExpiry checks a revision that deletes keys although no client has deleted them. All of these keys must have
// been attached to the same lease, and that lease must have been revoked or have expired.
func (c *checker) explainExpiry(rev int64, tx *transaction) {
	c.report.Expired++
	var lease int64
	for i, ev := range tx.events {
		kv, _ := c.log.state(ev.KV.Key, rev-1)
		if !ev.Delete || kv.Lease == 0 || (i > 0 && kv.Lease != lease) {
			c.violate("unexplained delete", "revision %d: %s", rev, describe(tx.events))
			return
		}
		lease = kv.Lease
	}
	c.checkEnd(lease, rev)
	var alive time.Duration // earliest time at which the lease may expire
	for _, op := range c.leases[lease] {
		if op.Outcome == Done && c.log.era(op.Rev) != c.log.era(rev) {
			continue // a restore brings leases back, with a new TTL
		}
		switch {
		case op.Outcome != Done:
		case op.Kind == Revoke && (op.Rev < rev || op.Rev > rev && !op.Late):
			c.violate("wrong revision", "lease %x ended at revision %d: %v", lease, rev, op)
		case (op.Kind == Grant || op.Kind == Renew) && op.Rev >= rev && !op.Late:
			c.violate("wrong revision", "lease %x ended at revision %d: %v", lease, rev, op)
		}
		if op.Call > tx.seen {
			continue
		}
		switch {
		case op.Kind == Revoke && op.Outcome != Refused:
			return
		case op.Kind == Grant, op.Kind == Renew && op.Outcome == Done && op.Return < tx.seen:
			alive = max(alive, op.CallTime+time.Duration(op.TTL)*time.Second)
		}
	}
	if tx.seenAt < alive {
		c.violate("lease ended early", "lease %x was valid until %v, but its keys were deleted at %v, revision %d",
			lease, alive, tx.seenAt, rev)
	}
}

// bound is a revision that a client received, in an answer or from a watch. Requests that start after this moment,
// which has the sequence number seq, must not have a lower revision.
type bound struct {
	seq, rev int64
	why      string
	op       *Op
}

// checkOrder checks that revisions increase with real time. A request must not have a lower revision than any answer or
// event that arrived before the request started.
func (c *checker) checkOrder() {
	var bounds []bound
	var ops []*Op
	for _, op := range c.history.Ops {
		if op.Outcome != Done {
			continue
		}
		bounds = append(bounds, bound{seq: op.Return, rev: op.Rev, op: op})
		if op.Kind != Serial && op.Kind != Renew { // their answers come from a single member, which may lag
			ops = append(ops, op)
		}
	}
	for _, w := range c.history.Watches {
		for _, b := range w.Batches {
			bounds = append(bounds, bound{seq: b.Seq, rev: b.Rev, why: "the watcher of " + w.Watcher})
		}
	}
	for _, r := range c.history.Restores {
		bounds = append(bounds, bound{seq: r.Return, rev: r.Rev, why: "a restore"})
	}
	slices.SortFunc(bounds, func(a, b bound) int { return cmp.Compare(a.seq, b.seq) })
	slices.SortFunc(ops, func(a, b *Op) int { return cmp.Compare(a.Call, b.Call) })
	var known bound
	i := 0
	for _, op := range ops {
		for ; i < len(bounds) && bounds[i].seq < op.Call; i++ {
			if bounds[i].rev > known.rev {
				known = bounds[i]
			}
		}
		who := known.why
		if known.op != nil {
			who = known.op.String()
		}
		if op.Rev < known.rev {
			c.violate("stale", "revision %d was already known from %s: %v", known.rev, who, op)
		} else if op.Rev == known.rev && op.changed() {
			c.violate("duplicate revision", "%d was already known from %s: %v", known.rev, who, op)
		}
	}
}

// changed reports whether an answered operation created a revision.
func (op *Op) changed() bool {
	return op.Kind == Put || op.Kind == Swap && op.Succeeded || op.Kind == Delete && op.Deleted > 0
}
