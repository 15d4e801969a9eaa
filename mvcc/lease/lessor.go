package lease

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

var (
	// ErrNotFound is returned if a lease does not exist or has expired.
	ErrNotFound = errors.New("lease not found")
	// ErrExists is returned by a grant if the ID is in use.
	ErrExists = errors.New("lease already exists")
	// ErrTTLTooLarge is returned by a grant with a TTL above MaxTTL.
	ErrTTLTooLarge = errors.New("too large lease TTL")
	// ErrNotPrimary is returned if this member is not the leader, because only the leader has the deadlines of leases.
	ErrNotPrimary = errors.New("not a primary lessor")
	// ErrClosed is returned once the lessor is closed.
	ErrClosed = errors.New("lease: lessor closed")
)

// MaxTTL is the longest TTL in seconds, as in etcd. It still fits into a time.Duration.
const MaxTTL int64 = 9_000_000_000

// maxCheckpoints is the largest number of checkpoints in one log entry.
const maxCheckpoints = 1000

// Batch collects the effects of one log entry. *backend.Batch implements it. Batch takes ownership of the slices.
type Batch interface {
	Put(bucket schema.Bucket, key, value []byte)
	Delete(bucket schema.Bucket, key []byte)
}

// Config configures a Lessor. A field that is zero gets its default.
type Config struct {
	// MinTTL is the shortest TTL in seconds (default 1). A grant with a shorter TTL gets MinTTL instead. It must be the
	// same on all members.
	MinTTL int64
	// If CheckpointEnabled is set, the leader writes the remaining time of each lease to the log once every
	// CheckpointInterval (default 5m), unless the lease expires before that.
	CheckpointEnabled  bool
	CheckpointInterval time.Duration
	// CheckpointPersist makes Checkpoint write to the database. It must be the same on all members. Cancelled
	// checkpoints are removed from the database in any case.
	CheckpointPersist bool
	// Expired delivers at most ExpireBatch leases (default 500) in an ExpireInterval (default 500ms), at an even rate.
	ExpireBatch    int
	ExpireInterval time.Duration
	// MostLate, if not 0, lifts this limit while a lease has waited for longer than this. Otherwise, clients could grant
	// leases faster than they are revoked.
	MostLate time.Duration
	// RetryInterval (default 3s) is the time after which Expired delivers a lease again if it still exists. The request
	// to cancel a checkpoint is also repeated after this time.
	RetryInterval time.Duration
	Logger        *zap.Logger
	// Granted, Revoked and Renewed, if not nil, are called once for each such event, for metrics.
	Granted func(ttlSeconds int64)
	Revoked func()
	Renewed func()
}

func (c Config) withDefaults() Config {
	set := func(d *time.Duration, def time.Duration) {
		if *d <= 0 {
			*d = def
		}
	}
	c.MinTTL = max(c.MinTTL, 1)
	set(&c.CheckpointInterval, 5*time.Minute)
	set(&c.ExpireInterval, 500*time.Millisecond)
	set(&c.RetryInterval, 3*time.Second)
	if c.ExpireBatch <= 0 {
		c.ExpireBatch = 500
	}
	if c.Logger == nil {
		c.Logger = zap.NewNop()
	}
	if c.Granted == nil {
		c.Granted = func(int64) {}
	}
	if c.Revoked == nil {
		c.Revoked = func() {}
	}
	if c.Renewed == nil {
		c.Renewed = func() {}
	}
	return c
}

// Lease is the replicated state of a lease. It is the same on all members.
type Lease struct {
	ID int64
	// TTL is the granted time to live. RemainingTTL is the remaining time at the last checkpoint, or 0 without a
	// checkpoint. Both are in seconds.
	TTL, RemainingTTL int64
}

// item is a lease with the state that only the leader has.
type item struct {
	Lease
	// ended is set when the lease is removed. From then on, its ID may belong to another lease.
	ended atomic.Bool
	// loaded means that RemainingTTL comes from the database, and that no checkpoint has been applied since.
	loaded bool

	// The fields below are used only while this member is primary.
	deadline      time.Time // when the lease expires
	checkpointDue time.Time // when to checkpoint the remaining time
	slots         [schedules]slot
	// checkpointed reports whether the log may contain a checkpoint of the lease. It is set before the checkpoint is
	// delivered to the server, and reset when the checkpoint is cancelled.
	checkpointed bool
	// Renew waits until cancelled is closed. This happens when the checkpoint has been cancelled, the lease is removed,
	// or all deadlines are cleared. If no call of Renew waits, cancelled is nil.
	cancelled chan struct{}
}

// Lessor manages all leases of a member.
//
// Only the apply goroutine may call Grant, Remove, Checkpoint, CheckpointDurably, Attach, Detach, Reload and Adopt,
// which change replicated state. All other methods may be called from any goroutine.
//
// Lock order: mu, then keys.mu.
type Lessor struct {
	cfg  Config
	load func(fn func(id, ttl, remaining int64)) error

	expired     chan Due[int64]
	checkpoints chan Due[Checkpoint]
	wake        chan struct{} // capacity 1; makes the loop check the schedules again
	stop        chan struct{}
	closeOnce   sync.Once
	wg          sync.WaitGroup // the loop

	keys attachments
	// orphans has the keys that name a missing lease. Reload keeps them, so that none is missing while it runs.
	orphans attachments

	mu      sync.RWMutex
	leases  map[int64]*item
	primary bool
	// Arguments of the last Promote.
	raftTerm uint64
	grace    time.Duration
	// epoch is incremented by each promotion, demotion and reload. The loop then discards the items that it has already
	// taken from the schedules. Due.Ended reads it without the lock.
	epoch atomic.Uint64
	// Both schedules are empty unless this member is primary.
	expiry  schedule  // when to check each lease for expiry; a lease that is being delivered is not in it
	due     schedule  // when to checkpoint leases
	paceEnd time.Time // no expired leases are delivered before this time
}

// Open loads the leases and starts the lessor, which is not primary at first. Close stops it. Only the store knows
// which keys are attached to a lease, so the caller must call Attach for them.
func Open(b *backend.Backend, cfg Config) (*Lessor, error) {
	return open(func(fn func(id, ttl, remaining int64)) error {
		view := b.View()
		defer view.Close()
		return view.ScanBucket(schema.Lease, nil, nil, func(_, value []byte) error {
			id, ttl, remaining, err := decode(value)
			if err == nil {
				fn(id, ttl, remaining)
			}
			return err
		})
	}, cfg)
}

func open(load func(fn func(id, ttl, remaining int64)) error, cfg Config) (*Lessor, error) {
	l := &Lessor{
		cfg:         cfg.withDefaults(),
		load:        load,
		expired:     make(chan Due[int64]),
		checkpoints: make(chan Due[Checkpoint]),
		wake:        make(chan struct{}, 1),
		stop:        make(chan struct{}),
		expiry:      schedule{kind: expirySchedule},
		due:         schedule{kind: checkpointSchedule},
	}
	l.orphans.reset()
	if err := l.Reload(); err != nil {
		return nil, err
	}
	l.wg.Go(l.loop)
	return l, nil
}

// Close stops the lessor's goroutine and waits for it.
func (l *Lessor) Close() {
	l.closeOnce.Do(func() { close(l.stop) })
	l.wg.Wait()
}

// Reload loads all leases again after the content of the backend was replaced. It detaches all keys.
func (l *Lessor) Reload() error {
	leases := make(map[int64]*item)
	if err := l.load(func(id, ttl, remaining int64) {
		leases[id] = newItem(Lease{ID: id, TTL: ttl, RemainingTTL: remaining})
		leases[id].loaded = true
	}); err != nil {
		return err
	}
	l.keys.reset()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clearDeadlinesLocked()
	l.leases = leases
	if l.primary {
		l.scheduleAllLocked()
	}
	return nil
}

func newItem(lease Lease) *item {
	it := &item{Lease: lease}
	for i := range it.slots {
		it.slots[i].position = absent
	}
	return it
}

// Len returns the number of leases.
func (l *Lessor) Len() int {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return len(l.leases)
}

// Exists reports whether a lease exists. An expired lease still exists, and keys can be attached to it, until it is
// revoked.
func (l *Lessor) Exists(id int64) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.leases[id] != nil
}
