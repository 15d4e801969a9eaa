package mvcc

import (
	"context"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// Account divides the database file into four parts, in bytes. A compaction turns History into Unused and Free, and a
// defragmentation removes most of these two. File and Free are exact, and the rest comes from a sample.
type Account struct {
	File    int64
	Data    int64 // the current values of the keys, and state such as leases and users
	History int64 // overwritten and deleted values, and tombstones
	Unused  int64 // space inside the pages that are in use
	Free    int64 // whole pages

	sample *sample
}

// Packed returns the size of the file after a compaction at rev and a defragmentation. If rev is 0, it is the size
// after a defragmentation alone.
func (a Account) Packed(rev int64) int64 {
	return int64(float64(a.File-a.Free) * a.sample.fill.Copy * (1 - a.sample.deletedAt(rev)))
}

// MostHistory returns the prefix whose keys have more than half of the history, or "" if there is none. cut returns the
// length of a key's prefix, or 0 for the whole key.
func (a Account) MostHistory(cut func(key []byte) int) string {
	shares, half := map[string]float64{}, a.sample.history/2
	for _, old := range a.sample.old {
		prefix := old.key
		if n := cut([]byte(prefix)); n > 0 {
			prefix = prefix[:n]
		}
		if shares[prefix] += old.share; shares[prefix] > half {
			return prefix
		}
	}
	return ""
}

// sample describes the pages in use at one moment. It does not change.
type sample struct {
	fill    backend.Fill
	old     []oldChange
	history float64 // the sum of their shares

	sizes    backend.Sizes
	revision int64
	expires  time.Time // for small changes of the database
}

// oldChange is a change in the sample that belongs to the history.
type oldChange struct {
	key     string  // at most keptKeyBytes of it
	deleted int64   // the lowest revision at which a compaction deletes it
	share   float64 // of all keys and values
}

const (
	keptKeyBytes = 128
	// A sample is outdated once the pages in use have changed by a fiftieth.
	outdatedPart = 50
	// After smaller changes, a sample lasts a second, or sampleRest times as long as it took if that is longer.
	sampleRest = 100
)

// deletedAt returns the share of all keys and values that a compaction at rev deletes.
func (s *sample) deletedAt(rev int64) (share float64) {
	for _, old := range s.old {
		if old.deleted <= rev {
			share += old.share
		}
	}
	return share
}

// accountant takes samples on demand. It has a goroutine of its own, so that callers need not wait for a slow disk.
// Writes do nothing for the account, and nothing of it is stored.
type accountant struct {
	store *Store
	last  atomic.Pointer[sample]
	asked chan chan struct{} // the goroutine closes each of these channels when last is up to date
	loop  routine.Loop
	ended chan struct{}

	expired atomic.Bool // see ExpireAccount
}

func (a *accountant) start(s *Store) {
	a.store, a.asked, a.ended = s, make(chan chan struct{}), make(chan struct{})
	a.last.Store(&sample{fill: backend.Fill{Copy: 1}})
	a.loop.Start(func(ctx context.Context) {
		defer close(a.ended)
		for done := range routine.Each(ctx, a.asked) {
			if a.outdated() {
				a.takeSample(ctx)
			}
			close(done)
		}
	})
}

func (a *accountant) outdated() bool {
	last, now := a.last.Load(), a.store.backend.Sizes()
	change := max(now.Live()-last.sizes.Live(), last.sizes.Live()-now.Live())
	if change > now.Live()/outdatedPart || now.File < last.sizes.File || a.expired.Load() {
		return true
	}
	changed := change > 0 || now.Freed != last.sizes.Freed || a.store.Revision() != last.revision
	return changed && !time.Now().Before(last.expires)
}

func (a *accountant) takeSample(ctx context.Context) {
	store := a.store
	store.gate.RLock()
	defer store.gate.RUnlock()
	a.expired.Store(false)
	s, started := &sample{sizes: store.backend.Sizes(), revision: store.Revision()}, time.Now()
	var err error
	s.fill, err = store.backend.Sample(ctx, func(k, v []byte, share float64) error {
		change, err := ParseStored(k, v)
		if err != nil || change.Key == nil {
			return err
		}
		deleted := change.Rev.Main + 1
		if !change.Deletion {
			deleted = store.index.ReplacedAt(change.Key, change.Rev)
		}
		if deleted > 0 {
			s.old = append(s.old, oldChange{string(change.Key[:min(len(change.Key), keptKeyBytes)]), deleted, share})
			s.history += share
		}
		return nil
	})
	if err != nil {
		if s.fill, s.old, s.history = (backend.Fill{Copy: 1}), nil, 0; ctx.Err() == nil {
			store.logger.Warn("failed to sample the database; all pages in use count as data", zap.Error(err))
		}
	}
	s.expires = time.Now().Add(max(time.Second, sampleRest*time.Since(started)))
	a.last.Store(s)
}

// ExpireAccount makes the next call of Account take a new sample, however little the file has changed.
func (s *Store) ExpireAccount() { s.accountant.expired.Store(true) }

// Account returns the account of the file as of its last commit. If the file has changed, Account waits for a new
// sample, which usually takes some milliseconds. If ctx ends first, it uses the previous one.
func (s *Store) Account(ctx context.Context) Account {
	if s.accountant.outdated() {
		done := make(chan struct{})
		select {
		case s.accountant.asked <- done:
			_ = routine.Await(ctx, done)
		case <-s.accountant.ended:
		case <-ctx.Done():
		}
	}
	sizes := s.backend.Sizes()
	a := Account{File: sizes.File, Free: sizes.File - sizes.Live(), sample: s.accountant.last.Load()}
	a.Unused = int64(float64(sizes.Live()) * a.sample.fill.Unused)
	a.History = int64(float64(sizes.Live()-a.Unused) * a.sample.history)
	a.Data = sizes.Live() - a.Unused - a.History
	return a
}
