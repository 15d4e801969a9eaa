package lease

import "time"

// Checkpoint is the remaining time of a lease, to be written to the log.
type Checkpoint struct {
	ID int64
	// RemainingTTL is in seconds, rounded up. 0 cancels an earlier checkpoint.
	RemainingTTL int64
}

// Due has items that the leader's server should propose while it is the leader of Term. It must not propose them in a
// later term, because clients may have renewed the leases through another leader.
type Due[T any] struct {
	Term  uint64 // as given to Promote
	Items []T

	leases []*item // the lease of each item
	lessor *Lessor
	epoch  uint64 // value of Lessor.epoch when the items were taken
}

// Ended reports whether the lease of Items[i] has ended, or has lost the deadline that made it due. The item must then
// not be proposed, because a client may have granted another lease with the same ID. Ended does not block.
func (d Due[T]) Ended(i int) bool {
	return d.leases[i].ended.Load() || d.lessor.epoch.Load() != d.epoch
}

func newDueLocked[T any](l *Lessor) Due[T] {
	return Due[T]{Term: l.raftTerm, lessor: l, epoch: l.epoch.Load()}
}

func (d *Due[T]) add(it *item, value T) {
	d.Items, d.leases = append(d.Items, value), append(d.leases, it)
}

// Expired returns a channel that delivers expired leases, so that the leader's server can propose to revoke them. They
// arrive at an even rate. A lease that still exists after Config.RetryInterval arrives again.
func (l *Lessor) Expired() <-chan Due[int64] { return l.expired }

// DueCheckpoints returns a channel that delivers checkpoints, so that the leader's server can propose them.
// Each Due fits into one log entry.
func (l *Lessor) DueCheckpoints() <-chan Due[Checkpoint] { return l.checkpoints }

// offer contains the items that the loop has taken from the schedules, but not delivered yet.
type offer struct {
	epoch       uint64 // value of Lessor.epoch when the items were taken
	expired     Due[int64]
	checkpoints Due[Checkpoint]
}

// idle is how long the loop sleeps when nothing is scheduled.
const idle = time.Hour

// loop delivers expired leases and due checkpoints. It does not poll, but sleeps until the next item is due.
func (l *Lessor) loop() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	var o offer
	for {
		timer.Reset(l.take(&o))
		var expired chan<- Due[int64]
		if len(o.expired.Items) > 0 {
			expired = l.expired
		}
		var checkpoints chan<- Due[Checkpoint]
		if len(o.checkpoints.Items) > 0 {
			checkpoints = l.checkpoints
		}
		select {
		case expired <- o.expired:
			l.handedOver(&o)
		case checkpoints <- o.checkpoints:
			o.checkpoints = Due[Checkpoint]{}
		case <-timer.C:
		case <-l.wake:
		case <-l.stop:
			return
		}
	}
}

// take adds due items to the offer after the previous ones have been delivered. It returns the time until more items
// are due.
func (l *Lessor) take(o *offer) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if epoch := l.epoch.Load(); o.epoch != epoch {
		*o = offer{epoch: epoch}
	}
	if !l.primary {
		return idle
	}
	now := time.Now()
	wait := idle
	if o.expired.Items == nil {
		o.expired = l.takeExpiredLocked(now)
	}
	if o.expired.Items == nil {
		if _, when := l.expiry.next(); !when.IsZero() {
			if when.Before(l.paceEnd) {
				when = l.paceEnd
			}
			wait = min(wait, when.Sub(now))
		}
	}
	if o.checkpoints.Items == nil {
		o.checkpoints = l.takeCheckpointsLocked(now)
	}
	if o.checkpoints.Items == nil {
		if _, when := l.due.next(); !when.IsZero() {
			wait = min(wait, when.Sub(now))
		}
	}
	return max(wait, 0)
}

// takeExpiredLocked removes expired leases from the schedule, at most a fifth of Config.ExpireBatch at a time.
func (l *Lessor) takeExpiredLocked(now time.Time) Due[int64] {
	expired := newDueLocked[int64](l)
	if now.Before(l.paceEnd) {
		return expired
	}
	limit := max(1, l.cfg.ExpireBatch/5)
	for len(expired.Items) < limit {
		it, when := l.expiry.next()
		if it == nil || now.Before(when) {
			break
		}
		if now.Before(it.deadline) {
			l.expiry.set(it, it.deadline) // a renewal has moved the deadline
			continue
		}
		l.expiry.remove(it)
		expired.add(it, it.ID)
	}
	return expired
}

// handedOver is called after expired leases have been delivered. It schedules them again, in case they are not revoked.
// It also delays the next delivery, to limit the rate to ExpireBatch leases in an ExpireInterval.
func (l *Lessor) handedOver(o *offer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	ids := o.expired.Items
	o.expired = Due[int64]{}
	if o.epoch != l.epoch.Load() {
		return
	}
	now := time.Now()
	if next, when := l.expiry.next(); l.cfg.MostLate == 0 || next == nil || now.Sub(when) <= l.cfg.MostLate {
		l.paceEnd = now.Add(l.cfg.ExpireInterval * time.Duration(len(ids)) / time.Duration(l.cfg.ExpireBatch))
	}
	for _, id := range ids {
		if it := l.leases[id]; it != nil && !l.expiry.has(it) {
			l.expiry.set(it, now.Add(l.cfg.RetryInterval))
		}
	}
}

// takeCheckpointsLocked collects the checkpoints that are due, and schedules the next checkpoint of each lease.
func (l *Lessor) takeCheckpointsLocked(now time.Time) Due[Checkpoint] {
	due := newDueLocked[Checkpoint](l)
	for len(due.Items) < maxCheckpoints {
		it, when := l.due.next()
		if it == nil || now.Before(when) {
			break
		}
		left := it.deadline.Sub(now)
		switch {
		case now.Before(it.checkpointDue):
			l.due.set(it, it.checkpointDue) // a renewal has postponed the checkpoint
		case left <= 0:
			l.due.remove(it)
		case it.cancelled != nil:
			due.add(it, Checkpoint{ID: it.ID})
			it.checkpointDue = now.Add(l.cfg.RetryInterval)
			l.due.set(it, it.checkpointDue)
		default:
			due.add(it, Checkpoint{ID: it.ID, RemainingTTL: int64((left + time.Second - 1) / time.Second)})
			it.checkpointed = true
			l.due.remove(it)
			l.scheduleCheckpointLocked(it, now)
		}
	}
	return due
}

// wakeLocked wakes the loop if the lease is now the first one on a schedule.
func (l *Lessor) wakeLocked(it *item) {
	if it.slots[expirySchedule].position == 0 || it.slots[checkpointSchedule].position == 0 {
		l.wakeUp()
	}
}

func (l *Lessor) wakeUp() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}
