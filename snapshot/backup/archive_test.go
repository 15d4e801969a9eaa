package backup_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// archive is a store with a full and two incremental backups of each of the last three days.
type archive struct {
	backup.Store
	member  *member
	backups []*backup.Manifest
	cold    []string // the beginnings of the names of the archived objects
}

func newArchive(t *testing.T, idle bool) *archive {
	a := &archive{Store: store(t, t.TempDir()), member: newMember(t)}
	a.member.write("a=first")
	for n := range 9 {
		if idle {
			a.member.grant(int64(n + 1)) // adds no revision
		} else {
			a.member.write(fmt.Sprint("a=", n))
		}
		o := a.member.options(a.with(), backup.Incremental)
		if n%3 == 0 {
			o.Kind = backup.Full
		}
		then := func() time.Time { return time.Now().Add(time.Duration(n-9) * 8 * time.Hour) }
		m, err := backup.Run(backup.WithClock(t.Context(), then), o)
		must(t, err)
		a.backups = append(a.backups, m)
	}
	return a
}

func (a *archive) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if slices.ContainsFunc(a.cold, func(start string) bool { return strings.HasPrefix(name, start) }) {
		return nil, fmt.Errorf("%s: %w", name, backup.ErrArchived)
	}
	return a.Store.Get(ctx, name)
}

// with archives exactly the given backups, and returns a repository that has not read any manifest yet.
func (a *archive) with(archived ...*backup.Manifest) *backup.Repository {
	a.cold = nil
	for _, m := range archived {
		a.cold = append(a.cold, m.ID)
	}
	return backup.NewRepository(a)
}

// removed returns the IDs of the backups that the retention would remove.
func removed(t *testing.T, r *backup.Repository, keep backup.Retention) (ids []string) {
	t.Helper()
	decisions, err := r.Prune(t.Context(), 0, keep, true)
	must(t, err)
	for _, d := range decisions {
		if d.Remove {
			ids = append(ids, d.Backup.ID)
		}
	}
	return ids
}

// Whichever manifests are archived, and whichever full backup is bad, the retention removes no archived backup, and
// none that it would keep if it could read them all.
func TestArchiveOnlyAddsToWhatIsKept(t *testing.T) {
	for _, idle := range []bool{false, true} {
		for _, bad := range []int{-1, 3, 6} {
			a := newArchive(t, idle)
			if bad >= 0 {
				must(t, a.with().Record(t.Context(), a.backups[bad], &backup.Verification{Error: "wrong hash"}))
			}
			for _, keep := range []backup.Retention{
				{Count: 1}, {Count: 2}, {Count: 2, Interval: time.Hour}, {Age: 30 * time.Hour}, {Bytes: 1},
			} {
				surplus := removed(t, a.with(), keep)
				for _, cold := range [][2]int{{0, 1}, {0, 4}, {0, 6}, {0, 9}, {1, 3}, {1, 9}, {3, 4}, {3, 6}, {6, 7}} {
					for _, id := range removed(t, a.with(a.backups[cold[0]:cold[1]]...), keep) {
						if slices.Contains(a.cold, id) || !slices.Contains(surplus, id) {
							t.Errorf("idle %v, bad %d, %+v, %d archived: removes %s", idle, bad, keep, cold, id)
						}
					}
				}
			}
		}
	}
}

func TestRetentionContinuesBesideTheArchive(t *testing.T) {
	a := newArchive(t, false)
	ids := func(positions ...int) (ids []string) {
		for _, n := range positions {
			ids = append(ids, a.backups[n].ID)
		}
		return ids
	}
	check := func(when string, r *backup.Repository, want []string) {
		t.Helper()
		if got := removed(t, r, backup.Retention{Count: 1}); !slices.Equal(got, want) {
			t.Errorf("%s: removes %v, want %v", when, got, want)
		}
	}
	check("the first manifest is archived", a.with(a.backups[0]), ids(5, 4, 3))
	r := a.with()
	a.cold = []string{a.backups[0].Object.Name}
	check("only data is archived", r, ids(2, 1, 0, 5, 4, 3))
	must(t, a.with().Remove(t.Context(), a.backups[0]))
	check("the bucket has expired the archived backup", a.with(), ids(2, 1, 5, 4, 3))
}

func TestArchivedManifestsAreWarnings(t *testing.T) {
	a := newArchive(t, false)
	inventory, err := a.with(a.backups[:2]...).List(t.Context())
	must(t, err)
	warnings := inventory.Warnings()
	if len(inventory.Problems) > 0 || len(warnings) != 3 ||
		!strings.Contains(warnings[0], a.backups[0].ID) || !strings.Contains(warnings[1], a.backups[1].ID) {
		t.Errorf("problems %q, warnings %q", inventory.Problems, warnings)
	}
}

// Without any readable manifest, all backups seem to form one branch, although they may belong to several clusters.
func TestDropRemovesArchivedBackupsOnlyByTheirID(t *testing.T) {
	a := newArchive(t, false)
	for archived, want := range map[int]bool{8: true, 9: false} {
		r := a.with(a.backups[:archived]...)
		inventory, err := r.List(t.Context())
		must(t, err)
		branch := inventory.Branches()[a.backups[0].ID]
		decisions, err := r.Drop(t.Context(), branch, backup.DropOptions{Force: true, DryRun: true})
		must(t, err)
		isWrong := func(d backup.Decision) bool { return d.Remove != want }
		if len(decisions) != 9 || slices.ContainsFunc(decisions, isWrong) {
			t.Errorf("%d archived: %+v", archived, decisions)
		}
	}
}

// Whichever backups are archived, a restore gives the same state as before, or says that it needs the archive.
func TestArchiveNeverGivesOlderData(t *testing.T) {
	for _, idle := range []bool{false, true} {
		a := newArchive(t, idle)
		targets := []backup.Target{{}}
		for _, m := range a.backups[:8] {
			targets = append(targets, backup.Target{Backup: m.ID}, backup.Target{Revision: m.ToRevision},
				backup.Target{At: m.TakenAt.Add(time.Minute)})
		}
		for _, target := range targets {
			want, err := a.with().PlanRestore(t.Context(), target)
			must(t, err)
			for _, cold := range [][2]int{{0, 1}, {0, 4}, {0, 6}, {0, 7}, {0, 9}, {3, 6}, {4, 5}, {6, 9}, {8, 9}} {
				got, err := a.with(a.backups[cold[0]:cold[1]]...).PlanRestore(t.Context(), target)
				if err != nil {
					if !strings.Contains(err.Error(), "is archived") || target == (backup.Target{}) && cold[1] <= 6 {
						t.Errorf("idle %v, %+v, %d archived: %v", idle, target, cold, err)
					}
				} else if last := got.Chain[len(got.Chain)-1]; got.Revision != want.Revision ||
					last.Index < want.Chain[len(want.Chain)-1].Index {
					t.Errorf("idle %v, %+v, %d archived: restores %s", idle, target, cold, last.ID)
				}
			}
		}
	}
}

func TestArchivedFullBackup(t *testing.T) {
	ctx, a := t.Context(), newArchive(t, false)
	full, last := a.backups[6], a.backups[8]
	for _, cold := range []string{full.ID, full.Object.Name} { // a bucket may leave small objects where they are
		r := a.with()
		a.cold = []string{cold}
		inventory, err := r.List(ctx)
		must(t, err)
		if v, err := r.Verify(ctx, inventory, last, false, t.TempDir()); !errors.Is(err, backup.ErrArchived) {
			t.Errorf("without %s, the verdict is %+v: %v", cold, v, err)
		}
	}
	plan, err := backup.NewRepository(a).PlanRestore(ctx, backup.Target{})
	must(t, err)
	_, err = plan.Run(ctx, snapshot.RestoreOptions{DataDir: t.TempDir()})
	if !errors.Is(err, backup.ErrArchived) || !strings.Contains(err.Error(), last.Object.Name) {
		t.Errorf("the restore does not name all that it needs: %v", err)
	}
	restored(t, a.with(), backup.Target{})

	r := a.with(a.backups[:7]...)
	if m := a.member.run(r, backup.Incremental); m.Kind != backup.Full {
		t.Errorf("the next backup continues %s", m.Parent)
	}
	restored(t, r, backup.Target{})
}

func TestArchivedBranch(t *testing.T) {
	w, production := inProduction(t)
	drill := w.startCopy(production)
	check := func(archived *modelCluster, want error) {
		t.Helper()
		a := &archive{Store: store(t, w.repository.Location())}
		for _, b := range w.taken {
			if b.of == archived {
				a.cold = append(a.cold, b.ID)
			}
		}
		last := w.last(production)
		for _, target := range []backup.Target{{}, {Revision: last.ToRevision}, {ClusterID: uint64(last.ClusterID)}} {
			if _, err := backup.NewRepository(a).PlanRestore(t.Context(), target); !errors.Is(err, want) {
				t.Errorf("%+v: %v, want %v", target, err, want)
			}
		}
	}
	check(production, nil) // so far, the drill looks like a recovery
	production.write("a=2")
	w.days(1, production)
	w.days(1, drill)
	check(production, backup.ErrArchived)
	check(drill, backup.ErrArchived)
	w.days(3, production)
	check(drill, nil)
}

// Backups resume after so long a pause that all earlier ones are archived, and the writes in between are compacted.
// Once the operator has retrieved the archive, a restore into that gap must not take the last state before it.
func TestGapAfterArchivedBackups(t *testing.T) {
	a := newArchive(t, false)
	last := a.backups[8]
	lost := backup.Sample{Time: last.TakenAt.Add(time.Hour), Revision: a.member.write("a=lost")}
	a.member.known = []backup.Sample{lost}
	a.member.compact(a.member.write("a=new"))
	o := a.member.options(a.with(a.backups...), backup.Incremental)
	o.Claim = &backup.Claim{Memory: last.Memory()}
	_, err := backup.Run(t.Context(), o)
	must(t, err)
	if plan, err := a.with().PlanRestore(t.Context(), backup.Target{At: lost.Time.Add(time.Hour)}); err == nil {
		t.Errorf("the restore takes revision %d, but the cluster had %d", plan.Revision, lost.Revision)
	} else if !errors.Is(err, backup.ErrNotHeld) {
		t.Error(err)
	}
}
