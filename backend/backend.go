package backend

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/backend/vfs"
)

// Config configures a Backend. A zero value selects the default, which is given in parentheses.
type Config struct {
	Path   string
	Logger *zap.Logger // default: no logging
	// A batch is committed BatchInterval (100ms) after its first entry, or as soon as it has
	// BatchLimit (10000) operations or BatchBytes (32 MiB).
	BatchInterval time.Duration
	BatchLimit    int
	BatchBytes    int
	// InitialMmapBytes (10 GiB) is the minimum size of the memory map. The map only reserves
	// address space. It is usually much larger; see mapSizes.
	InitialMmapBytes int64
	// FreelistArray selects bbolt's array free list instead of its map free list.
	FreelistArray bool
	// NoSync disables fsync. The file may then be lost if the machine crashes.
	NoSync bool
	// Walked is the result of File.Walk for the file at Path. With it, Open need not check all
	// pages again. If it is nil, Open checks them.
	Walked *Walk
	// NoChecksums makes the backend trust its data, as etcd does. Copies are not checked for damage, and seals have no
	// checksums.
	NoChecksums bool
	// Mlock locks the file in memory.
	Mlock bool
	// OnCommit is called on the committer goroutine after every commit, when readers already see
	// the new state. It must return quickly.
	OnCommit func(CommitInfo)
	// OnReplace is called on the committer goroutine after another file has become the current one; see Origin.
	OnReplace func()

	// Pace limits the speed of defragmentations, snapshots and hashes. If it is nil, they run at full speed.
	Pace *pace.Governor
	// QuotaBytes, if positive, is the size that the file should not reach. The backend refuses no write. But the less
	// room is left, the more time Pace gives to tasks that free pages; see also AwaitRoom.
	QuotaBytes int64
	// Quota, if set, takes the place of QuotaBytes for a quota that can change. It must not block.
	Quota func() int64
	// InPlace, if set, is called before another file is renamed to Path. An error prevents this.
	InPlace func() error
	// BeforeCommit, if set, is called on the committer goroutine before every commit. It may block.
	// If it returns an error, the commit fails as if the disk had returned that error.
	BeforeCommit func() error
	// FreeBytes returns the free space on the disk that holds dir (vfs.FreeBytes).
	FreeBytes func(dir string) (int64, error)

	// fresh is set when a copier opens the copy that it has just created. Opening it needs no check:
	// the copier checks the pages later, and the free list is known to be correct.
	fresh bool
	// largeBytes (LargeBytes) is the size from which a seal allows a quick start. Tests lower it.
	largeBytes int64

	// step is a hook for tests. It is called before each step of a defragmentation or a snapshot,
	// with the path of the file that is being written.
	step func(name, path string)
	// rename, syncDir and commit call the file system and bbolt. Tests replace them.
	rename  func(from, to string) error
	syncDir func(dir string) error
	commit  func(*bolt.Tx) error
}

// CommitInfo describes one transaction. Duration is the total time. Write, Rebalance and Spill are
// parts of it, as measured by bbolt.
type CommitInfo struct {
	Applied  uint64 // applied index of the log
	Duration time.Duration
	// Write is the time for writing and syncing pages, Rebalance for merging pages after deletions,
	// and Spill for splitting them.
	Write, Rebalance, Spill time.Duration
	Ops, Bytes              int
	Sizes                   Sizes
}

func (c *Config) setDefaults() {
	if c.Logger == nil {
		c.Logger = zap.NewNop()
	}
	if c.BatchInterval <= 0 {
		c.BatchInterval = 100 * time.Millisecond
	}
	if c.BatchLimit <= 0 {
		c.BatchLimit = 10000
	}
	if c.BatchBytes <= 0 {
		c.BatchBytes = 32 << 20
	}
	if c.InitialMmapBytes <= 0 {
		c.InitialMmapBytes = 10 << 30
	}
	if c.largeBytes == 0 {
		c.largeBytes = LargeBytes
	}
	if c.step == nil {
		c.step = func(string, string) {}
	}
	disk := vfs.OS{}
	if c.FreeBytes == nil {
		c.FreeBytes = vfs.FreeBytes
	}
	if c.Quota == nil {
		c.Quota = func() int64 { return c.QuotaBytes }
	}
	if c.rename == nil {
		c.rename = disk.Rename
	}
	if c.syncDir == nil {
		c.syncDir = disk.SyncDir
	}
	if c.commit == nil {
		c.commit = (*bolt.Tx).Commit
	}
}

// Backend is the database file of one member. Begin may be called only by the apply goroutine, all
// other methods by any goroutine.
type Backend struct {
	cfg      Config
	pipeline *pipeline
	reaper   *reaper

	state   atomic.Pointer[readState] // nil after Close; written with pipeline.mu held
	durable atomic.Pointer[applied]
	views   atomic.Int64
	origin  atomic.Pointer[Origin]
	replay  atomic.Pointer[replayPeriod] // the latest one; nil if there was none
	sizes   sizeGauges
	cold    coldReads

	unchecked     atomic.Bool   // OpenSealed has left out pages, and they have not been checked since
	provenance    atomic.Int32  // a Provenance
	trusted       atomic.Bool   // see Trusted
	damageChanged chan struct{} // capacity 1

	journals journals
	freeing  atomic.Int64 // number of tasks that will free pages; see Freeing
	reserve  atomic.Int64 // the part of the quota that writes must leave unused until these tasks have ended

	// The next group of fields belongs to the committer goroutine.

	current *handle // the file that transactions are written to
	// next is a sharedTx that contains the latest transaction. It is nil again once readers use
	// that sharedTx.
	next *sharedTx
	// retired is the sharedTx that readers used before. It is nil again once that sharedTx has
	// been released.
	retired     *sharedTx
	info        CommitInfo // describes the latest transaction
	accounts    pageAccounts
	failing     bool // the last commit failed and will be retried
	lastFailure failedCommit

	defrag defragSlot
	jobs   jobs // long-running calls, which Close cancels
}

type applied struct{ index, term uint64 }

// Open opens the file and removes the leftovers of an interrupted defragmentation. If the file does
// not exist, Open creates it with etcd's ten buckets. If another process has the file open, the
// error is a *LockedError. If the file is not a valid store, the error matches ErrCorrupt.
func Open(cfg Config) (*Backend, error) {
	cfg.setDefaults()
	b := &Backend{cfg: cfg, reaper: newReaper(), damageChanged: make(chan struct{}, 1)}
	seal := readSeal(cfg.Path) // first, because opening the file may change its state
	db, err := openBolt(cfg.Path, &cfg)
	if err != nil {
		return nil, err
	}
	b.cfg.Walked = nil // release it: the list of free pages may be long
	err = removeLeftovers(&cfg)
	if err == nil && !cfg.NoSync {
		// The last process may have created or replaced the file without a successful sync of the directory.
		err = cfg.syncDir(filepath.Dir(cfg.Path))
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	if b.current, err = b.newHandle(db); err != nil {
		return nil, err
	}
	b.unchecked.Store(boltfile.IsPartial(cfg.Walked))
	shared, err := b.prepare(b.current)
	if err != nil {
		return nil, errors.Join(err, db.Close(), b.current.file.Close())
	}
	state, err := countState(shared)
	if err == nil {
		err = b.breakSeal(seal, shared)
	}
	if err != nil {
		return nil, errors.Join(err, shared.tx.Rollback(), db.Close(), b.current.file.Close())
	}
	b.sizes.state.Store(state)
	b.pipeline = newPipeline(environment{
		write: b.write, frozen: b.frozen, committed: b.committed, finished: b.finished, failed: b.commitFailed,
		pace: cfg.Pace,
	}, cfg.BatchInterval, cfg.BatchLimit, int64(cfg.BatchBytes))
	b.origin.Store(&Origin{Opened: time.Now()})
	b.install(shared)
	b.durable.Store(&applied{shared.index, shared.term})
	b.pipeline.lastAppended.main, b.pipeline.lastAppended.sub = shared.lastRevision()
	b.jobs.init()
	cfg.Pace.SetSpace(func() (data, room int64) { return b.Sizes().Live(), b.room() })
	go b.pipeline.run()
	go b.reaper.run()
	return b, nil
}

// install publishes shared as the state that readers see. shared must be a sharedTx of the current
// handle. install must be called either before the pipeline runs, or on the committer goroutine
// with the pipeline's lock held.
func (b *Backend) install(shared *sharedTx) {
	old := b.state.Load()
	s := &readState{shared: shared, open: b.pipeline.mu.open.run}
	if b.pipeline.mu.frozen != nil {
		s.committing = b.pipeline.mu.frozen.run
	}
	b.state.Store(s)
	b.accounts = accountsOf(shared)
	b.sizes.set(shared, b.accounts, 0)
	if old != nil {
		old.shared.unref()
	}
}

// frozen implements environment.frozen. It publishes to readers a state that contains the frozen
// batch and a new open batch.
func (b *Backend) frozen(committing, open *run) {
	b.state.Store(&readState{shared: b.state.Load().shared, committing: committing, open: open})
}

// committed implements environment.committed. It makes readers find the changes of the latest
// transaction in the file instead of in memory.
func (b *Backend) committed() {
	old := b.state.Load()
	next := &readState{shared: b.next, open: b.pipeline.mu.open.run}
	// If the transaction contained only background writes, a batch may have been frozen meanwhile.
	// This batch is not in the file yet, so readers must still find it in memory.
	if frozen := b.pipeline.mu.frozen; frozen != nil {
		next.committing = frozen.run
	}
	b.state.Store(next)
	b.durable.Store(&applied{b.next.index, b.next.term})
	b.next, b.retired = nil, old.shared
}

func (b *Backend) finished(*job) {
	if err := b.retired.unrefHere(); err != nil {
		b.cfg.Logger.Error("could not end a read transaction", zap.Error(err))
	}
	b.retired = nil
	if b.failing {
		b.failing = false
		b.cfg.Logger.Info("backend commits succeed again, nothing was lost", zap.String("path", b.cfg.Path))
	}
	if b.cfg.OnCommit != nil {
		b.info.Sizes = b.Sizes()
		b.cfg.OnCommit(b.info)
	}
}

func (b *Backend) commitFailed(err error, retryIn time.Duration) {
	b.failing = true
	if retryIn == 0 {
		b.cfg.Logger.Error("backend commit failed permanently; the file will not be updated any more",
			zap.String("path", b.cfg.Path), zap.Error(err))
		return
	}
	b.cfg.Logger.Error("backend commit failed, keeping the batch and trying again",
		zap.String("path", b.cfg.Path), zap.Duration("retry-in", retryIn), zap.Error(err))
}

// Begin returns a batch for the effects of one log entry. It blocks while both batches are full,
// which means that the disk cannot keep up or that commits keep failing. It also waits for a moment if background work
// cannot keep up; see pace.Governor.Delay. After Close, it returns a batch whose effects are discarded.
func (b *Backend) Begin() *Batch {
	if !b.replay.Load().running() {
		b.cfg.Pace.Delay()
	}
	return b.pipeline.begin()
}

// Unbind removes the upper bounds on the size of a batch (Config.BatchLimit and BatchBytes). Begin then
// returns even if both batches are full, so that the apply goroutine can finish while the disk is full.
// Memory use is unbounded from then on. Call it only just before Close, to let the current entry complete.
func (b *Backend) Unbind() { b.pipeline.removeBounds() }

// Flush waits until the file durably contains the effects of every log entry for which Batch.Commit
// was called before Flush. The apply goroutine must not call Flush between Begin and Commit, or
// during a replay; see BeginReplay.
func (b *Backend) Flush(ctx context.Context) error {
	if err := b.replay.Load().await(ctx); err != nil {
		return err
	}
	return b.pipeline.flush(ctx)
}

// Background commits operations that are not effects of a log entry, such as the deletions of a
// compaction. It returns when they are durable.
//
// The operations change only the file, not the batches that are still in memory. To delete a key
// that may still be in such a batch, call Flush first. If ctx is done before Background returns,
// the operations may or may not be committed.
//
// worked is the processor time of the transaction. If a batch was committed with the operations, it is only their part
// of this time. It does not include time spent waiting.
func (b *Backend) Background(ctx context.Context, ops []Op) (worked time.Duration, err error) {
	for _, o := range ops {
		if o.Bucket >= schema.BucketCount || len(o.Key) == 0 {
			return 0, fmt.Errorf("backend: invalid operation on bucket %d, key %q", o.Bucket, o.Key)
		}
	}
	return b.pipeline.writeBackground(ctx, &backgroundWrite{ops: ops})
}

// Durable returns the index and term of the last log entry that the file durably contains. The raft
// log may drop the entries up to that index.
func (b *Backend) Durable() (index, term uint64) {
	d := b.durable.Load()
	return d.index, d.term
}

// Err returns the error of the last commit, or nil if it succeeded.
func (b *Backend) Err() error {
	b.pipeline.mu.Lock()
	defer b.pipeline.mu.Unlock()
	if b.pipeline.mu.failure != nil {
		return b.pipeline.mu.failure
	}
	return b.pipeline.mu.lastError
}

// Settled reports whether the last log entry was applied completely, and the last commit has succeeded.
func (b *Backend) Settled() bool {
	b.pipeline.mu.Lock()
	inEntry := b.pipeline.mu.inEntry
	b.pipeline.mu.Unlock()
	return !inEntry && b.Err() == nil
}

// Failed returns a channel that is closed when a commit has failed permanently and will not be retried.
func (b *Backend) Failed() <-chan struct{} {
	b.pipeline.mu.Lock()
	defer b.pipeline.mu.Unlock()
	return b.pipeline.failed
}

// Path returns the path of the file.
func (b *Backend) Path() string { return b.cfg.Path }

// Abandon discards all changes that are not in the file yet, as a crash at this moment would. From
// then on, every call that needs a commit returns ErrAbandoned. A commit that is in progress
// completes first. The backend must still be closed.
func (b *Backend) Abandon() {
	// The only possible error is ErrClosed, and then there is nothing to abandon.
	_ = b.pipeline.exclusively(context.Background(), func() error {
		b.pipeline.mu.Lock()
		defer b.pipeline.mu.Unlock()
		if b.pipeline.mu.failure == nil {
			b.pipeline.failLocked(ErrAbandoned)
		}
		return nil
	})
}

// Close cancels defragmentations and other long-running calls with ErrClosed, commits the effects
// of all complete log entries, waits until all views are closed, and closes the file. While it
// waits for views, it logs a warning every five seconds.
func (b *Backend) Close() error {
	if !b.jobs.close() {
		return ErrClosed
	}
	err := b.pipeline.close()
	b.seal()
	b.pipeline.mu.Lock()
	s := b.state.Swap(nil)
	b.pipeline.mu.Unlock()
	s.shared.unref()
	b.current.unref()
	b.reaper.close()
	b.awaitViews()
	return errors.Join(err, b.reaper.mu.err)
}

func (b *Backend) awaitViews() {
	const patience = 5 * time.Second
	timer := time.NewTimer(patience)
	defer timer.Stop()
	for {
		select {
		case <-b.reaper.done:
			return
		case <-timer.C:
			b.cfg.Logger.Warn("waiting for open views and snapshots before closing the backend",
				zap.String("path", b.cfg.Path), zap.Int64("open", b.views.Load()))
			timer.Reset(patience)
		}
	}
}

// jobs keeps track of long-running calls, so that Close can cancel them and wait for them.
type jobs struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	mu     struct {
		sync.Mutex
		wg     sync.WaitGroup
		closed bool
	}
}

func (j *jobs) init() { j.ctx, j.cancel = context.WithCancelCause(context.Background()) }

// start derives a context that Close cancels with the cause ErrClosed. The caller must call done
// when its work is finished.
func (j *jobs) start(ctx context.Context) (_ context.Context, done func(), err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.mu.closed {
		return nil, nil, ErrClosed
	}
	j.mu.wg.Add(1)
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(j.ctx, func() { cancel(context.Cause(j.ctx)) })
	return ctx, func() { stop(); cancel(nil); j.mu.wg.Done() }, nil
}

// close cancels all calls and waits for them. It returns false if it was called before.
func (j *jobs) close() bool {
	j.mu.Lock()
	was := j.mu.closed
	j.mu.closed = true
	j.mu.Unlock()
	if was {
		return false
	}
	j.cancel(ErrClosed)
	j.mu.wg.Wait()
	return true
}
