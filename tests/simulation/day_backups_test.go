package simulation

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/support/linearizability"
)

// keeper checks a repository from which the members remove old backups.
type keeper struct {
	*backups
	newest *backup.Manifest // the newest good full backup so far
}

// checkRepository checks that the repository is undamaged, and holds no more full backups than configured. The newest
// good full backup may disappear only if there is a newer one. Only one goroutine at a time may call it.
func (k *keeper) checkRepository() error {
	inventory, err := k.repository.List(context.Background())
	if err != nil {
		return err
	}
	if len(inventory.Problems) > 0 {
		return fmt.Errorf("the repository has problems: %v", inventory.Problems)
	}
	var newest *backup.Manifest
	fulls := 0
	for _, m := range inventory.Backups {
		if m.Kind != backup.Full {
			continue
		}
		fulls++
		if m.Good() && (newest == nil || m.TakenAt.After(newest.TakenAt)) {
			newest = m
		}
	}
	switch {
	case newest == nil:
		return fmt.Errorf("there is no good full backup among %d", len(inventory.Backups))
	case k.newest != nil && newest.TakenAt.Before(k.newest.TakenAt):
		return fmt.Errorf("the good full backup %s is missing; the newest one is %s", k.newest.ID, newest.ID)
	case fulls > keepFull+1:
		return fmt.Errorf("there are %d full backups, want at most %d", fulls, keepFull)
	}
	k.newest = newest
	return nil
}

// restoreAtRandom restores three random times and three random revisions, and adds the results to the history.
func (d *day) restoreAtRandom(h *linearizability.History) {
	d.t.Helper()
	d.must(d.keeper.checkRepository())
	inventory, err := d.keeper.repository.List(d.t.Context())
	d.must(err)
	for _, m := range inventory.Backups {
		if !m.Good() {
			d.t.Errorf("backup %s is not verified", m.ID)
		}
	}
	byTime := func(a, b *backup.Manifest) int { return a.TakenAt.Compare(b.TakenAt) }
	oldest := slices.MinFunc(inventory.Backups, byTime)
	newest := slices.MaxFunc(inventory.Backups, byTime)
	for range 3 {
		at := oldest.TakenAt.Add(d.upTo(newest.TakenAt.Sub(oldest.TakenAt)))
		afterTime := func(m *backup.Manifest) bool { return !m.TakenAt.Before(at) }
		if err := d.restoreTime(h, at); err != nil && !d.isOverwritten(inventory, afterTime, err) {
			d.t.Errorf("restoring %s: %v", timeOfDay(at), err)
		}
		rev := oldest.ToRevision + d.rng.Int64N(newest.ToRevision-oldest.ToRevision+1)
		afterRevision := func(m *backup.Manifest) bool { return rev < d.restoredAt && rev <= m.ToRevision }
		if err := d.restoreRevision(rev); err != nil && !d.isOverwritten(inventory, afterRevision, err) {
			d.t.Errorf("restoring revision %d: %v", rev, err)
		}
	}
}

// isOverwritten reports whether err refuses a state that the online restore has replaced or skipped before the next
// backup. isLater reports whether a backup was taken after this state.
func (d *day) isOverwritten(inventory *backup.Inventory, isLater func(*backup.Manifest) bool, err error) bool {
	next := slices.IndexFunc(inventory.Backups, isLater)
	return errors.Is(err, backup.ErrNotHeld) && next >= 0 && inventory.Backups[next].Kind == backup.Full &&
		inventory.Backups[next].FromRevision == d.restoredAt
}

func (d *day) restoreRevision(rev int64) error {
	plan, err := d.keeper.repository.PlanRestore(d.t.Context(), backup.Target{Revision: rev})
	if err != nil {
		return err
	}
	_, err = d.keeper.restoreInto(d.load, plan)
	return err
}

func (d *day) restoreTime(h *linearizability.History, at time.Time) error {
	plan, err := d.keeper.repository.PlanRestore(d.t.Context(), backup.Target{At: at})
	if bounds := unseenTime.FindStringSubmatch(fmt.Sprint(err)); bounds != nil {
		return checkBounds(h, at.Sub(d.load.start), bounds[1], bounds[2])
	}
	if err != nil {
		return err
	}
	if plan.Known.After(at) {
		return fmt.Errorf("the result is the state at %s", timeOfDay(plan.Known))
	}
	if err := checkMoment(h, plan.Known.Sub(d.load.start), plan.Revision); err != nil {
		return err
	}
	_, err = d.keeper.restoreInto(d.load, plan)
	return err
}

// unseenTime matches the refusal of a time that the member has not seen, with the revisions before and after it.
var unseenTime = regexp.MustCompile(`is unknown\. It was (\d+) at \S+, and (\d+) at`)

// checkBounds returns an error unless the newest revision at a time of the history can lie between two revisions.
func checkBounds(h *linearizability.History, at time.Duration, before, after string) error {
	low, _ := strconv.ParseInt(before, 10, 64) // digits, by unseenTime
	high, _ := strconv.ParseInt(after, 10, 64)
	for _, op := range acknowledgedWrites(h) {
		if (op.ReturnTime < at && op.Rev > high) || (op.CallTime > at && op.Rev <= low) {
			return fmt.Errorf("the revisions %d to %d of the time %v contradict a write: %v", low, high, at, op)
		}
	}
	return nil
}

// checkMoment returns an error if rev cannot have been the newest revision at a time of the history. The state at rev
// must include all writes that were acknowledged before that time, and no write that began later.
func checkMoment(h *linearizability.History, at time.Duration, rev int64) error {
	for _, op := range acknowledgedWrites(h) {
		switch {
		case op.ReturnTime < at && op.Rev > rev:
			return fmt.Errorf("revision %d of the time %v lacks a write of %v: %v", rev, at, op.ReturnTime, op)
		case op.CallTime > at && op.Rev <= rev:
			return fmt.Errorf("revision %d of the time %v has a write of %v: %v", rev, at, op.CallTime, op)
		}
	}
	return nil
}
