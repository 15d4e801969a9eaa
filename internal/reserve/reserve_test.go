package reserve

import (
	"errors"
	"math"
	"math/rand/v2"
	"testing"
)

const mib = 1 << 20

func TestReserve(t *testing.T) {
	for _, c := range []struct {
		name            string
		needs           Needs
		reserve, resume int64 // in MiB
	}{
		{"a lone member", Needs{}, 16, 20},
		{"the example", Needs{Others: 2, Tombstones: 24 * mib}, 72, 76},
		{"all on one machine", Needs{Others: 2, Neighbors: 2, Tombstones: 24 * mib}, 120, 124},
		{"pending writes come on top", Needs{Pending: 10 * mib}, 26, 30},
		{"tombstones use free pages first", Needs{Tombstones: 30 * mib, Reusable: 20 * mib}, 26, 30},
		{"a copy gives its space back", Needs{Others: 2, Temporary: 100 * mib}, 8, 10},
		{"scattered pages", Needs{Reusable: 1000 * mib}, 16, 20},
		{"after a compaction", Needs{Others: 2, Reusable: 200 * mib, Fitting: 200 * mib}, 4, 5},
		{"a compaction on Btrfs", Needs{Rewritten: 40 * mib}, 56, 70},
		{"a large database on Btrfs", Needs{Rewritten: 8000 * mib}, 1040, 1300},
		{"a disk for the WAL", Needs{Others: 2, Tombstones: 24 * mib, OnlyLog: true}, 8, 10},
	} {
		if s := Divide(200*mib, c.needs); s.Reserve != c.reserve*mib || s.Resume != c.resume*mib {
			t.Errorf("%s: writes stop below %d MiB, and resume at %d", c.name, s.Reserve/mib, s.Resume/mib)
		}
	}
}

// draws calls check with the free space and the needs of many disks, from full to huge.
func draws(check func(free int64, n Needs)) {
	rng := rand.New(rand.NewPCG(1, 1))
	amount := func() int64 { return rng.Int64N(2) * rng.Int64N(1<<(20+rng.IntN(14))) }
	for range 100_000 {
		n := Needs{
			Others: rng.Int64N(7), Tombstones: amount(), Pending: amount(), Rewritten: amount(), Reusable: amount(),
			Temporary: amount(),
		}
		n.Neighbors = rng.Int64N(n.Others + 1)
		n.Fitting = rng.Int64N(n.Reusable + 1)
		check(amount()+amount(), n)
	}
}

// While writes are accepted, all activities can take their shares at once, and the member can then pay what it owes.
func TestSharesAddUp(t *testing.T) {
	draws(func(free int64, n Needs) {
		s := Divide(free, n)
		if s.Reserve+s.Spare != free || s.Resume <= s.Reserve || (free < s.Resume && !s.Low) {
			t.Fatalf("%+v: %+v", n, s)
		}
		if s.Spare < 0 {
			return
		}
		// A segment never has more than 64 MiB, and on a large disk the batches end before the bound of the WAL.
		members := 1 + n.Others // on one disk
		segment := min(s.Segment, 64*mib)
		unrecorded := min(s.Unrecorded, UnrecordedSegments*segment)
		taken := members*(unrecorded+2*segment+unrecorded*3/2) + s.Checkpoint
		// The smallest segments are paid from the reserve, which has the last writes in flight and their log.
		if s.Spare < members*Growth {
			taken -= members * (inFlight + log)
		}
		if taken > s.Spare {
			t.Fatalf("%+v: the shares take %d bytes: %+v", n, taken, s)
		}
		owed := Growth + n.Others*Growth + n.Tombstones + n.Pending + min(n.Rewritten, 1<<30)
		owed += n.Neighbors * max(0, n.Tombstones-n.Reusable)
		if s.Reserve < log || s.Reserve+n.Reusable+n.Temporary < owed {
			t.Fatalf("%+v: the member owes %d bytes: %+v", n, owed, s)
		}
	})
}

// A deletion takes only what was reserved for it, so it never stops the writes, and a compaction never does either.
func TestDeletionsLeaveTheSpareSpace(t *testing.T) {
	draws(func(free int64, n Needs) {
		deleted, inFile := n, min(n.Tombstones, n.Reusable)
		deleted.Tombstones, deleted.Reusable, deleted.Fitting = 0, n.Reusable-inFile, max(0, n.Fitting-inFile)
		deleted.Temporary, n.Temporary = 0, 0 // a copy that has borrowed their space is abandoned
		before, after := Divide(free, n), Divide(free-(n.Tombstones-inFile), deleted)
		if after.Spare < before.Spare {
			t.Fatalf("%+v: %+v before the deletion, and %+v after it", n, before, after)
		}
		deleted.Reusable += 10 * mib
		if compacted := Divide(after.Free, deleted); compacted.Spare < after.Spare {
			t.Fatalf("%+v: %+v before the compaction, and %+v after it", n, after, compacted)
		}
	})
}

// The manual promises that a quarter of the smallest disk fits, even if it consists of keys without values.
func TestSmallestDiskHoldsAQuarter(t *testing.T) {
	const content = LeastDisk / 4
	s := Divide(LeastDisk-content, Needs{Others: 4, Tombstones: content})
	if s.Low || s.Spare < 2*s.Unrecorded {
		t.Errorf("%+v", s)
	}
}

func TestUnknownSpaceLimitsNothing(t *testing.T) {
	failed := Measured(5, errors.New("no figures"))
	for _, free := range []int64{failed, Measured(-1, nil), Measured(math.MaxInt64, nil)} {
		s := Divide(free, Needs{Others: 4, Tombstones: 1 << 40})
		if free != Unknown || s.Low || min(s.Spare, s.Segment, s.Unrecorded, s.Checkpoint) < 1<<50 {
			t.Errorf("%+v", s)
		}
	}
}
