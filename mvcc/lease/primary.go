package lease

import (
	"cmp"
	"context"
	"slices"
	"time"
)

// This file contains the code that depends on the leader's clock.

// Promote makes this member the primary, as the leader of a term. Each lease gets a new deadline. It is based on the
// remaining time at the last checkpoint, or on the whole TTL if there is no checkpoint. grace is added to each
// deadline, so that clients can find the new leader in time.
func (l *Lessor) Promote(term uint64, grace time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clearDeadlinesLocked()
	l.primary, l.raftTerm, l.grace = true, term, grace
	l.scheduleAllLocked()
}

// Demote is called when this member is no longer the leader. Until the next call of Promote, no lease expires on this
// member, and the channels of Expired and DueCheckpoints deliver nothing.
func (l *Lessor) Demote() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.primary = false
	l.clearDeadlinesLocked()
}

// clearDeadlinesLocked discards all deadlines.
func (l *Lessor) clearDeadlinesLocked() {
	l.epoch.Add(1)
	l.expiry.clear()
	l.due.clear()
	for _, it := range l.leases {
		it.checkpointed = false
		it.releaseWaiters()
	}
	l.wakeUp()
}

func (l *Lessor) scheduleAllLocked() {
	now := time.Now()
	for _, it := range l.leases {
		left := it.TTL
		if it.RemainingTTL > 0 {
			left = it.RemainingTTL
		}
		l.startLocked(it, now, time.Duration(left)*time.Second+l.grace)
	}
	l.wakeUp()
}

// startLocked sets the deadline of a lease to now plus the remaining time.
func (l *Lessor) startLocked(it *item, now time.Time, remaining time.Duration) {
	it.deadline = now.Add(remaining)
	l.expiry.set(it, it.deadline)
	l.scheduleCheckpointLocked(it, now)
}

// scheduleCheckpointLocked schedules the next checkpoint of a lease after one interval, unless the lease expires before
// that.
func (l *Lessor) scheduleCheckpointLocked(it *item, now time.Time) {
	if !l.cfg.CheckpointEnabled || it.deadline.Sub(now) <= l.cfg.CheckpointInterval {
		return
	}
	it.checkpointDue = now.Add(l.cfg.CheckpointInterval)
	if !l.due.has(it) {
		l.due.set(it, it.checkpointDue)
	}
}

// Renew restarts the TTL of a lease, and returns it in seconds. If the lease has a checkpoint, Renew waits until the
// checkpoint has been cancelled through the log.
//
// Renew returns ErrNotFound also for an expired lease, because nothing can stop its revocation any more. Other errors
// are ErrNotPrimary, ErrClosed and the error of ctx.
func (l *Lessor) Renew(ctx context.Context, id int64) (ttlSeconds int64, err error) {
	for {
		ttlSeconds, wait, err := l.renew(id)
		if err != nil {
			return 0, err
		}
		if wait == nil {
			l.cfg.Renewed()
			return ttlSeconds, nil
		}
		select {
		case <-wait: // checkpoint cancelled, lease removed, or member demoted: check again
		case <-ctx.Done():
			return 0, ctx.Err()
		case <-l.stop:
			return 0, ErrClosed
		}
	}
}

func (l *Lessor) renew(id int64) (ttlSeconds int64, wait <-chan struct{}, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.primary {
		return 0, nil, ErrNotPrimary
	}
	it := l.leases[id]
	now := time.Now()
	if it == nil || !now.Before(it.deadline) {
		return 0, nil, ErrNotFound
	}
	// Never move the deadline to an earlier time: after a promotion, a lease may have more time left than its TTL.
	if deadline := now.Add(time.Duration(it.TTL) * time.Second); deadline.After(it.deadline) {
		it.deadline = deadline
	}
	if it.RemainingTTL == 0 && !it.checkpointed && !l.mayHaveForgottenLocked(it) {
		l.scheduleCheckpointLocked(it, now)
		return it.TTL, nil, nil
	}
	if it.cancelled == nil {
		it.cancelled = make(chan struct{})
		it.checkpointDue = now
		l.due.set(it, now)
		l.wakeUp()
	}
	return 0, it.cancelled, nil
}

// mayHaveForgottenLocked reports whether other members may have a checkpoint of the lease in memory that the database
// of this member lacked. The next leader would continue from it, so a renewal has to cancel it.
func (l *Lessor) mayHaveForgottenLocked(it *item) bool {
	long := time.Duration(it.TTL)*time.Second+l.grace > l.cfg.CheckpointInterval
	return it.loaded && long && l.cfg.CheckpointEnabled && !l.cfg.CheckpointPersist
}

// renewedLocked is called when a log entry cancels the checkpoint of a lease. This means that a client has renewed the
// lease. If it did so through the previous leader, the new leader still has the old deadline. So renewedLocked restarts
// the TTL on the leader.
func (l *Lessor) renewedLocked(it *item) {
	if !l.primary {
		return
	}
	now := time.Now()
	if deadline := now.Add(time.Duration(it.TTL)*time.Second + l.grace); deadline.After(it.deadline) {
		it.deadline = deadline
	}
	l.due.remove(it) // otherwise, the leader would cancel the checkpoint again
	l.scheduleCheckpointLocked(it, now)
}

func (it *item) releaseWaiters() {
	if it.cancelled != nil {
		close(it.cancelled)
		it.cancelled = nil
	}
}

// Info describes a lease on the leader.
type Info struct {
	// Granted is the TTL, and Remaining is the time until the lease expires. Both are in whole seconds, rounded down.
	Granted, Remaining int64
	// Keys are the attached keys in ascending order, if requested.
	Keys []string
}

// TimeToLive returns the granted and the remaining time of a lease, and also the attached keys if withKeys is set. The
// error is ErrNotFound or ErrNotPrimary.
func (l *Lessor) TimeToLive(id int64, withKeys bool) (Info, error) {
	info, err := l.timeToLive(id)
	if err == nil && withKeys {
		info.Keys = l.keys.attachedTo(id)
	}
	return info, err
}

func (l *Lessor) timeToLive(id int64) (Info, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if !l.primary {
		return Info{}, ErrNotPrimary
	}
	it := l.leases[id]
	if it == nil {
		return Info{}, ErrNotFound
	}
	return Info{Granted: it.TTL, Remaining: int64(max(0, time.Until(it.deadline)) / time.Second)}, nil
}

// List returns the IDs of all leases. On the leader, those that expire first come first. On other members,
// the IDs are in ascending order.
func (l *Lessor) List() []int64 {
	type entry struct {
		id       int64
		deadline time.Time
	}
	l.mu.RLock()
	entries := make([]entry, 0, len(l.leases))
	for id, it := range l.leases {
		e := entry{id: id}
		if l.primary {
			e.deadline = it.deadline
		}
		entries = append(entries, e)
	}
	l.mu.RUnlock()
	slices.SortFunc(entries, func(a, b entry) int {
		return cmp.Or(a.deadline.Compare(b.deadline), cmp.Compare(a.id, b.id))
	})
	ids := make([]int64, len(entries))
	for i, e := range entries {
		ids[i] = e.id
	}
	return ids
}
