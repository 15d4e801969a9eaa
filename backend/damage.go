package backend

import (
	"context"
	"errors"
	"math"
	"runtime/debug"
	"sync/atomic"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// Any read may find that the file is damaged. The backend remembers this until the file is replaced, or until Verify
// finds no damage any more. Meanwhile it makes no copies of the file. Its owner decides on everything else.

// content is the knowledge about the data in a file. It passes to the copy of a defragmentation, but not to a file from
// another member. So a late read of a replaced file cannot accuse the new one.
type content struct {
	expect atomic.Pointer[func() Expectation] // nil until Expect is called
	damage atomic.Pointer[damage]             // nil if none is known
	found  chan struct{}                      // Backend.damageChanged
}

// damage describes the known damage of a file.
type damage struct {
	Reason string `json:"reason"`
	// UpTo is the newest revision that may be affected. A start can use the file only if it has the checksums of all
	// changes up to this revision.
	UpTo int64 `json:"upTo"`
}

// everything is the value of damage.UpTo if no checksums can tell the damaged data from the rest.
const everything = math.MaxInt64

func (d *damage) Error() string        { return d.Reason }
func (d *damage) Is(target error) bool { return target == ErrCorrupt }

// note records damage, unless damage of the same kind is already known.
func (c *content) note(reason error, upTo int64) {
	for {
		known := c.damage.Load()
		if known != nil && (known.UpTo == everything || upTo != everything) {
			return
		}
		if c.damage.CompareAndSwap(known, &damage{reason.Error(), upTo}) {
			routine.Signal(c.found)
			return
		}
	}
}

// err returns the known damage, or nil.
func (c *content) err() error {
	if d := c.damage.Load(); d != nil {
		return d
	}
	return nil
}

// damaged records that a bucket of s is damaged, and returns an error that matches ErrCorrupt.
func (s *sharedTx) damaged(bucket schema.Bucket, reason error) error {
	upTo := int64(everything)
	if bucket == schema.Key {
		upTo = s.written.revision
	}
	if s.handle != nil { // otherwise, the file is only a temporary copy
		s.handle.content.note(reason, upTo)
	}
	return &damage{reason.Error(), upTo}
}

// guard calls read, which uses the pages of a bucket, and records the damage that read meets.
func (s *sharedTx) guard(bucket schema.Bucket, read func() error) error {
	err := catch(read)
	if err != nil && errors.Is(err, ErrCorrupt) {
		return s.damaged(bucket, err)
	}
	return err
}

// catch calls use. On a damaged page, bbolt panics, or follows an offset to memory that is not mapped. In both cases,
// catch returns an error that matches ErrCorrupt.
func catch(use func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if reason := recover(); reason != nil {
			err = boltfile.Corruptf("a page cannot be read: %v", reason)
		}
	}()
	return use()
}

// ReportDamage records that a change in bucket Key of this view is wrong or missing.
func (v *View) ReportDamage(reason error) {
	if v.shared != nil {
		_ = v.shared.damaged(schema.Key, reason)
	}
}

// DamagedUpTo returns the newest revision that the known damage may affect, or 0 if none is known.
func (v *View) DamagedUpTo() int64 {
	if v.shared != nil {
		if d := v.shared.handle.content.damage.Load(); d != nil {
			return d.UpTo
		}
	}
	return 0
}

// content returns the content of the current file. After Close, it returns an empty one.
func (b *Backend) content() *content {
	if s := b.state.Load(); s != nil {
		return s.shared.handle.content
	}
	return &content{}
}

// Condemn records that the file is wrong in a way that no check of it can locate. No later start uses the file.
func (b *Backend) Condemn(reason error) { b.content().note(reason, everything) }

// Condemned reports whether the known damage may affect more than single changes.
func (b *Backend) Condemned() bool {
	d := b.content().damage.Load()
	return d != nil && d.UpTo == everything
}

// Damage returns the known damage of the file, or nil if there is none. The error matches ErrCorrupt.
func (b *Backend) Damage() error { return b.content().err() }

// DamageChanged returns a channel that receives a signal whenever the result of Damage may have changed. It must have
// only one receiver.
func (b *Backend) DamageChanged() <-chan struct{} { return b.damageChanged }

// RecordDamage makes the result of Damage durable. Otherwise, a start after a crash could take damaged data for
// correct.
func (b *Backend) RecordDamage(ctx context.Context) error {
	return b.pipeline.exclusively(ctx, b.unseal)
}

// refuseCopy returns an error if the file is known to be damaged.
func (b *Backend) refuseCopy() error {
	if b.cfg.NoChecksums {
		return nil
	}
	return b.Damage()
}
