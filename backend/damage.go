package backend

import (
	"crypto/rand"
	"errors"
	"math"
	"sync/atomic"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// Any read may find that the file is damaged. The backend remembers the gravest of three findings:
//
//	finding                                          damage.UpTo   ends with another file, or
//	the disk has failed to read a page               suspicion     when Verify finds no damage
//	a change is wrong or missing                     a revision    when Verify finds no damage
//	a small bucket is wrong, or Condemn was called   everything    never
//
// Meanwhile it makes no copies of the file. Its owner decides on everything else.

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
	// Mark is a random text that RecordDamage writes into the file, by which a start recognizes the damaged data.
	Mark string `json:"mark,omitempty"`
}

// Special values of damage.UpTo.
const (
	suspicion  = 0             // no data is known to be wrong, so a start needs no checksums
	everything = math.MaxInt64 // no checksums can tell the damaged data from the rest
)

func (d *damage) Error() string        { return d.Reason }
func (d *damage) Is(target error) bool { return target == ErrCorrupt }

// note records damage, unless a finding of the same or a graver kind is already known.
func (c *content) note(reason error, upTo int64) {
	if errors.Is(reason, errReadFailed) {
		upTo = suspicion
	}
	for {
		known, found := c.damage.Load(), &damage{Reason: reason.Error(), UpTo: upTo}
		switch {
		case known == nil:
			found.Mark = rand.Text()
		case upTo > known.UpTo && (known.UpTo == suspicion || upTo == everything):
			found.Mark = known.Mark
		default:
			return
		}
		if c.damage.CompareAndSwap(known, found) {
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
	if errors.Is(reason, errReadFailed) {
		return reason // it must stay a suspicion if the caller reports it again
	}
	return &damage{Reason: reason.Error(), UpTo: upTo}
}

// guard calls read, which uses the pages of a bucket, and records the damage that read meets.
func (s *sharedTx) guard(bucket schema.Bucket, read func() error) error {
	err := catch(read)
	if err != nil && errors.Is(err, ErrCorrupt) {
		return s.damaged(bucket, err)
	}
	return err
}

// ReportDamage records that a change in bucket Key of this view is wrong or missing. It does nothing after the disk
// has failed in a call of Get, because the change then only seems to be missing, and the failure is already recorded.
func (v *View) ReportDamage(reason error) {
	if v.shared != nil && !v.getFailed.Load() {
		_ = v.shared.damaged(schema.Key, reason)
	}
}

// DamagedUpTo returns the newest revision that the known damage may affect, or 0 if no data is known to be wrong.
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

// refuseCopy returns an error if the file is known to be damaged.
func (b *Backend) refuseCopy() error {
	if b.cfg.NoChecksums {
		return nil
	}
	return b.Damage()
}
