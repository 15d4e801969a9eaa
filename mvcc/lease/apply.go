package lease

import (
	"fmt"
	"time"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/proto/leasepb"
)

// This file changes the replicated state, which must be the same on all members. So nothing here may depend on the
// clock, or on which member is the leader. The only exception is the state that only the leader has.

func encodeValue(lease Lease) []byte {
	value, err := (&leasepb.Lease{ID: lease.ID, TTL: lease.TTL, RemainingTTL: lease.RemainingTTL}).MarshalVT()
	if err != nil {
		panic(fmt.Sprintf("lease: encoding three integers: %v", err))
	}
	return value
}

func decode(value []byte) (id, ttl, remaining int64, err error) {
	var pb leasepb.Lease
	if err := pb.UnmarshalVT(value); err != nil {
		return 0, 0, 0, fmt.Errorf("lease: bad record %x in bucket lease: %w", value, err)
	}
	return pb.ID, min(pb.TTL, MaxTTL), min(pb.RemainingTTL, MaxTTL), nil
}

// Grant creates a lease and returns it. Its TTL may be longer than requested. Grant returns ErrTTLTooLarge, ErrExists,
// or ErrNotFound for ID 0, which stands for no lease.
func (l *Lessor) Grant(batch Batch, id, ttlSeconds int64) (*Lease, error) {
	switch {
	case id == 0:
		return nil, ErrNotFound
	case ttlSeconds > MaxTTL:
		return nil, ErrTTLTooLarge
	}
	lease := Lease{ID: id, TTL: max(ttlSeconds, l.cfg.MinTTL)}
	if err := l.add(newItem(lease)); err != nil {
		return nil, err
	}
	batch.Put(schema.Lease, schema.LeaseKey(id), encodeValue(lease))
	l.cfg.Granted(lease.TTL)
	return &lease, nil
}

func (l *Lessor) add(it *item) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leases[it.ID] != nil {
		return ErrExists
	}
	l.leases[it.ID] = it
	if l.primary {
		l.startLocked(it, time.Now(), time.Duration(it.TTL)*time.Second)
		l.wakeLocked(it)
	}
	return nil
}

// Remove deletes a lease and detaches its keys, which the caller must already have deleted. It ignores an unknown ID.
func (l *Lessor) Remove(batch Batch, id int64) {
	if !l.drop(id) {
		return
	}
	l.keys.dropLease(id)
	batch.Delete(schema.Lease, schema.LeaseKey(id))
	l.cfg.Revoked()
}

func (l *Lessor) drop(id int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	it := l.leases[id]
	if it == nil {
		return false
	}
	delete(l.leases, id)
	it.ended.Store(true)
	l.expiry.remove(it)
	l.due.remove(it)
	it.releaseWaiters()
	return true
}

// Checkpoint records the time that a lease had left when the leader proposed the checkpoint. If remainingSeconds is 0,
// it cancels an earlier checkpoint instead. It ignores an unknown ID.
func (l *Lessor) Checkpoint(batch Batch, id, remainingSeconds int64) {
	l.checkpoint(batch, id, remainingSeconds, l.cfg.CheckpointPersist)
}

// CheckpointDurably is like Checkpoint, but writes to the database even without Config.CheckpointPersist.
func (l *Lessor) CheckpointDurably(batch Batch, id, remainingSeconds int64) {
	l.checkpoint(batch, id, remainingSeconds, true)
}

func (l *Lessor) checkpoint(batch Batch, id, remainingSeconds int64, persist bool) {
	l.mu.Lock()
	it := l.leases[id]
	if it == nil {
		l.mu.Unlock()
		return
	}
	it.RemainingTTL = min(max(remainingSeconds, 0), it.TTL)
	it.loaded = false
	if it.RemainingTTL == 0 {
		it.checkpointed = false
		if time.Now().Before(it.deadline) { // otherwise, its revocation may already be in the log
			l.renewedLocked(it)
		}
		it.releaseWaiters()
	}
	lease := it.Lease
	l.mu.Unlock()
	// Always write a cancellation. The database may have a checkpoint from etcd, or from a time when CheckpointPersist
	// was set.
	if persist || lease.RemainingTTL == 0 {
		batch.Put(schema.Lease, schema.LeaseKey(id), encodeValue(lease))
	}
}

// Attach attaches a key to a lease, and detaches it from its previous lease. If the lease does not exist, Attach only
// detaches the key, and records it as an orphan.
func (l *Lessor) Attach(key string, id int64) {
	if l.Exists(id) {
		l.keys.attach(key, id)
		l.orphans.attach(key, 0)
	} else {
		l.keys.attach(key, 0)
		l.orphans.attach(key, id)
	}
}

// Detach detaches a key from a lease. It does nothing if the key is attached to another lease.
func (l *Lessor) Detach(key string, id int64) {
	l.keys.detach(key, id)
	l.orphans.detach(key, id)
}

// Orphans returns the keys that named the lease when they were loaded, although it did not exist. A restore to an older
// revision can leave such keys. After a Reload, the result may include keys that no longer name the lease.
func (l *Lessor) Orphans(id int64) []string { return l.orphans.attachedTo(id) }

// Keys returns the keys attached to a lease, in ascending order. The caller owns the slice. The error is
// ErrNotFound if the lease does not exist.
func (l *Lessor) Keys(id int64) ([]string, error) {
	if !l.Exists(id) {
		return nil, ErrNotFound
	}
	return l.keys.attachedTo(id), nil
}
