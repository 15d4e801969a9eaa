package trust

import (
	"crypto/rand"
	"errors"
	"math"
	"sync/atomic"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// State is the knowledge about the data in a file. It passes to the copy of a defragmentation, but not to a file from
// another member. So a late read of a replaced file cannot accuse the new one. It is safe for concurrent use.
type State struct {
	checksums  bool
	provenance Provenance    // constant once the file is in use
	changed    chan struct{} // capacity 1; shared with the states of later files

	pagesUnchecked atomic.Bool
	unconfirmed    atomic.Bool
	expect         atomic.Pointer[func() Expectation] // nil until Expect is called
	damage         atomic.Pointer[damage]             // nil if none is known
}

// Provenance says who has last written a file.
type Provenance int32

const (
	// Unsealed means that it is unknown, as after a crash.
	Unsealed Provenance = iota
	// Sealed means that nothing has been committed since a clean stop, or that the file was installed with Replace.
	Sealed
	// Foreign means that another program has committed since a clean stop. It may have rewritten anything.
	Foreign
)

// Opened returns the state of a file at a start. Sealer.Break completes it. walked is the result of the check of its
// pages, and may be nil if all were checked.
func Opened(checksums bool, walked *boltfile.Walk) *State {
	s := &State{checksums: checksums, changed: make(chan struct{}, 1)}
	s.pagesUnchecked.Store(boltfile.IsPartial(walked))
	return s
}

// Received returns the state of a file from another member, which is to replace the file of s.
func (s *State) Received() *State {
	next := &State{checksums: s.checksums, provenance: Sealed, changed: s.changed}
	next.unconfirmed.Store(true)
	return next
}

// Provenance returns who has written the file before this backend.
func (s *State) Provenance() Provenance { return s.provenance }

// PagesUnchecked reports whether the start has left out pages, and they have not been checked since.
func (s *State) PagesUnchecked() bool { return s.pagesUnchecked.Load() }

// Unconfirmed reports whether the file has data that was accepted without a check.
func (s *State) Unconfirmed() bool { return s.unconfirmed.Load() }

// SetUnconfirmed sets the result of Unconfirmed.
func (s *State) SetUnconfirmed(unconfirmed bool) { s.unconfirmed.Store(unconfirmed) }

// Changed returns the channel of Announce.
func (s *State) Changed() <-chan struct{} { return s.changed }

// Announce signals that the known damage of the backend's file may have changed.
func (s *State) Announce() { routine.Signal(s.changed) }

// damage describes the known damage of a file.
type damage struct {
	Reason string `json:"reason"`
	// UpTo is the newest revision that may be affected. A start can use the file only if it has the checksums of all
	// changes up to this revision.
	UpTo int64 `json:"upTo"`
	// Mark is a random text that the backend writes into the file, by which a start recognizes the damaged data.
	Mark string `json:"mark,omitempty"`
}

// Special values of damage.UpTo.
const (
	suspicion  = 0             // no data is known to be wrong, so a start needs no checksums
	everything = math.MaxInt64 // no checksums can tell the damaged data from the rest
)

func (d *damage) Error() string { return d.Reason }

func (d *damage) Is(target error) bool { return target == boltfile.ErrCorrupt }

// note records damage, unless a finding of the same or a graver kind is already known.
func (s *State) note(reason error, upTo int64) {
	if errors.Is(reason, dbfile.ErrReadFailed) {
		upTo = suspicion
	}
	for {
		known, found := s.damage.Load(), &damage{Reason: reason.Error(), UpTo: upTo}
		switch {
		case known == nil:
			found.Mark = rand.Text()
		case upTo > known.UpTo && (known.UpTo == suspicion || upTo == everything):
			found.Mark = known.Mark
		default:
			return
		}
		if s.damage.CompareAndSwap(known, found) {
			s.Announce()
			return
		}
	}
}

// Damage returns the known damage, or nil.
func (s *State) Damage() error {
	if d := s.damage.Load(); d != nil {
		return d
	}
	return nil
}

// DamagedUpTo returns the newest revision that the known damage may affect, or 0 if no data is known to be wrong.
func (s *State) DamagedUpTo() int64 {
	if d := s.damage.Load(); d != nil {
		return d.UpTo
	}
	return 0
}

// Condemn records that the file is wrong in a way that no check of it can locate.
func (s *State) Condemn(reason error) { s.note(reason, everything) }

// Condemned reports whether the known damage may affect more than single changes.
func (s *State) Condemned() bool { return s.DamagedUpTo() == everything }

// ChecksCopies reports whether each copy of the file also checks it.
func (s *State) ChecksCopies() bool { return s.checksums }

// RefuseCopy returns an error if the file must not be copied, because the copy would hide its damage.
func (s *State) RefuseCopy() error {
	if !s.checksums {
		return nil
	}
	return s.Damage()
}
