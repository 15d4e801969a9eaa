package backup_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// TestAgeByAClockThatIsAhead checks that a member whose clock is a year ahead does not remove backups that are younger
// than Retention.Age.
func TestAgeByAClockThatIsAhead(t *testing.T) {
	m := newMember(t)
	r, err := backup.Open(t.TempDir())
	must(t, err)
	at := func(ahead time.Duration) context.Context {
		return backup.WithClock(context.Background(), func() time.Time { return time.Now().Add(ahead) })
	}
	for i, ahead := range []time.Duration{-72 * time.Hour, -48 * time.Hour, -24 * time.Hour, 365 * 24 * time.Hour} {
		m.write(fmt.Sprintf("a=%d", i))
		_, err := backup.Run(at(ahead), m.options(r, backup.Full))
		must(t, err)
	}
	removed := func(ahead, age time.Duration) (n int) {
		decisions, err := r.Prune(at(ahead), 0, backup.Retention{Age: age}, true)
		must(t, err)
		for _, d := range decisions {
			if d.Remove {
				n++
			}
		}
		return n
	}
	if n := removed(365*24*time.Hour, 100*time.Hour); n != 0 {
		t.Errorf("%d backups of the last three days would be removed, to keep 100 hours", n)
	}
	// To restore the state of 40 hours ago, the backup from 48 hours ago is needed. Only the one from 72 hours ago can
	// be removed.
	if n := removed(0, 40*time.Hour); n != 1 {
		t.Errorf("%d backups would be removed to keep 40 hours, want 1", n)
	}
}

// futureStore is a store whose clock is ahead, such as a directory or a bucket on a machine with a wrong clock.
type futureStore struct {
	backup.Store
	ahead time.Duration
}

func (s futureStore) List(ctx context.Context) ([]backup.ObjectInfo, error) {
	objects, err := s.Store.List(ctx)
	for i := range objects {
		objects[i].Modified = objects[i].Modified.Add(s.ahead)
	}
	return objects, err
}

// TestStoreWithAClockThatIsAhead checks that periodic backups always cover the whole Retention.Age, even if the clocks
// of both the store and the member are wrong.
func TestStoreWithAClockThatIsAhead(t *testing.T) {
	const year = 365 * 24 * time.Hour
	m := newMember(t)
	s, err := backup.OpenStore(t.TempDir())
	must(t, err)
	r := backup.NewRepository(futureStore{s, year})
	at := func(days int, ahead time.Duration) context.Context {
		return backup.WithClock(context.Background(), func() time.Time { return time.Now().Add(time.Duration(days)*24*time.Hour + ahead) })
	}
	var taken []*backup.Manifest
	for i, ahead := range []time.Duration{0, 0, 0, 0, year, year} {
		m.write(fmt.Sprintf("a=%d", i))
		full, err := backup.Run(at(i-5, ahead), m.options(r, backup.Full))
		must(t, err)
		taken = append(taken, full)
	}
	_, err = r.Prune(at(0, year), 0, backup.Retention{Age: 72 * time.Hour, Periodic: true}, false)
	must(t, err)
	left, err := r.List(at(0, year))
	must(t, err)
	for i, m := range taken {
		if kept := left.Find(m.ID) != nil; kept != (i >= 2) {
			t.Errorf("the backup of %d days ago: kept is %v", 5-i, kept)
		}
	}
}

// TestBackupsFromVirtualTime reads backups whose dates are all in the future of this machine.
func TestBackupsFromVirtualTime(t *testing.T) {
	m, r := newMember(t), repository(t)
	var taken []*backup.Manifest
	for i, kind := range []backup.Kind{backup.Full, backup.Incremental, backup.Full, backup.Incremental} {
		m.write(fmt.Sprintf("a=%d", i))
		at := time.Now().Add(time.Duration(i+1) * time.Hour)
		b, err := backup.Run(backup.WithClock(t.Context(), func() time.Time { return at }), m.options(r, kind))
		must(t, err)
		taken = append(taken, b)
	}
	inventory, err := r.List(t.Context())
	must(t, err)
	for _, b := range taken {
		if listed := inventory.Find(b.ID).TakenAt; !listed.Equal(b.TakenAt) {
			t.Errorf("%s is listed with the date %v", b.ID, listed)
		}
		if plan, err := r.PlanRestore(t.Context(), backup.Target{At: b.TakenAt}); err != nil || plan.Revision != b.ToRevision {
			t.Errorf("at %v: %+v, %v; want revision %d", b.TakenAt, plan, err, b.ToRevision)
		}
	}
	// If the cluster's own clock has returned to the present, all backups get the same date.
	for _, ctx := range []context.Context{t.Context(), backup.WithClock(t.Context(), time.Now)} {
		if plan, err := r.PlanRestore(ctx, backup.Target{}); err != nil || plan.Revision != taken[3].ToRevision {
			t.Errorf("the newest backup: %+v, %v; want revision %d", plan, err, taken[3].ToRevision)
		}
	}
}
