package linearizability

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
)

// This file has the clients that compete for a lock, and the check of their history. Their keys are in the log like all
// others, but the members write them, so no value identifies the request.

// lockName is the name of the only lock.
const lockName = "lock"

// firstLocker is the ID of the first of these clients. The IDs of all other clients are lower.
const firstLocker = 64

// lockAttempts is the number of calls of Lock with the same lease, and lockTimeouts its TTL in units of Load.Timeout.
const lockAttempts, lockTimeouts = 8, 20

func isLockKey(key string) bool { return strings.HasPrefix(key, lockName+"/") }

// compete takes the lock again and again, each time with a new lease. It is impatient: it gives up a call after a
// random time, and repeats it on another member. It releases the lock by revoking the lease.
func (w *worker) compete() {
	patience := w.run.load.Timeout
	upTo := func(d time.Duration) time.Duration { return time.Duration(w.random.Int64N(int64(d)) + 1) }
	at := w.random.IntN(len(w.run.clients))
	moveOn := func() bool {
		at = (at + 1) % len(w.run.clients)
		w.client = w.run.clients[at]
		return w.run.sleep(upTo(patience / 100))
	}
	for w.run.sleep(upTo(patience+w.run.load.Pause)) && moveOn() {
		if w.run.resting.Load() {
			continue
		}
		w.grantFor(int64(lockTimeouts*patience/time.Second) + 1)
		for attempt := 0; w.lease != 0 && attempt < lockAttempts && moveOn(); attempt++ {
			if w.lock(upTo(patience)).Outcome == Done {
				w.run.sleep(upTo(2 * patience))
				break
			}
		}
		for attempt := 0; w.lease != 0 && attempt < len(w.run.clients); attempt++ {
			if w.revoke(w.lease).Outcome == Done {
				break
			}
			moveOn()
		}
		w.lease = 0
	}
}

// lock calls Lock with the current lease, and gives up after timeout.
func (w *worker) lock(timeout time.Duration) *Op {
	op := &Op{Kind: Lock, Key: fmt.Sprintf("%s/%x", lockName, w.lease), Lease: w.lease}
	return w.do(op, true, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		request := &v3lockpb.LockRequest{Name: []byte(lockName), Lease: op.Lease}
		resp, err := v3lockpb.NewLockClient(w.client.ActiveConnection()).Lock(ctx, request)
		op.Rev = resp.GetHeader().GetRevision()
		return err
	})
}

// checkGrant checks that the key of a successful call of Lock is the oldest in the queue.
func (c *checker) checkGrant(op *Op) {
	queue := slices.DeleteFunc(c.log.states(op.Rev), func(kv KV) bool { return !isLockKey(kv.Key) })
	own, exists := c.log.state(op.Key, op.Rev)
	if !exists || slices.ContainsFunc(queue, func(kv KV) bool { return kv.Create < own.Create }) {
		c.violate("lock granted out of turn", "the queue is %v: %v", queue, op)
	}
}

// explainLock finds the cause of a revision that changes a key of the lock. Any call may write its key. A call that has
// failed may delete it, unless the lock was granted with this key. Otherwise, the lease must have ended.
func (c *checker) explainLock(rev int64, tx *transaction) {
	event := tx.events[0]
	calls := slices.DeleteFunc(slices.Clone(c.locks[event.KV.Key]), func(op *Op) bool { return op.Call > tx.seen })
	if !event.Delete {
		if len(calls) == 0 || len(tx.events) > 1 || event.KV.Value != "" {
			c.violate("unexplained write", "revision %d: %s", rev, describe(tx.events))
		}
		return
	}
	before, _ := c.log.state(event.KV.Key, rev-1)
	granted := slices.IndexFunc(calls, func(op *Op) bool {
		return op.Outcome == Done && before.Create <= op.Rev && op.Rev < rev && c.log.era(op.Rev) == c.log.era(rev)
	})
	if granted < 0 && slices.ContainsFunc(calls, func(op *Op) bool { return op.Outcome != Done }) {
		return
	}
	known := len(c.report.Violations)
	c.explainExpiry(rev, tx)
	if granted >= 0 && len(c.report.Violations) > known {
		c.violate("lock lost", "revision %d deletes the key of the holder, whose lease lives: %v", rev, calls[granted])
	}
}
