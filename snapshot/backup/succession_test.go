package backup_test

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/support/recorded"
)

// take lets a cluster take a backup and apply its retention, a second later.
func (w *world) take(c *modelCluster, kind backup.Kind) {
	w.now = w.now.Add(time.Second)
	ctx := backup.WithClock(w.t.Context(), func() time.Time { return w.now.Add(c.ahead) })
	c.apply(func(*backend.Batch) {})
	o := c.options(w.repository, kind)
	o.Verify, o.Compress, o.Claim = false, false, &backup.Claim{Memory: c.memory, Lineage: c.lineage}
	m, err := backup.Run(ctx, o)
	must(w.t, err)
	c.memory, w.taken = m.Memory(), append(w.taken, &modelBackup{Manifest: m, of: c, at: w.now, world: w})
	_, err = w.repository.PruneBranch(ctx, m.Branch.Name, c.retention)
	must(w.t, err)
}

// days lets each cluster take a full backup on each of n days.
func (w *world) days(n int, clusters ...*modelCluster) {
	for range n {
		w.now = w.now.Add(oneDay)
		for _, c := range clusters {
			w.take(c, backup.Full)
		}
	}
}

// startCopy restores the last backup of c. The copy takes its first backup, and keeps only one.
func (w *world) startCopy(c *modelCluster) *modelCluster {
	m, _, _ := restored(w.t, w.repository, backup.Target{Backup: w.last(c).ID})
	c = &modelCluster{member: m, memory: originOf(m), lineage: w.rng.Uint64(), retention: backup.Retention{Count: 1}}
	w.take(c, backup.Full)
	return c
}

// gives fails unless a plain restore and a verification take the last backup of c.
func (w *world) gives(c *modelCluster) {
	w.t.Helper()
	plan, err := w.repository.PlanRestore(w.t.Context(), backup.Target{})
	must(w.t, err)
	got, want := plan.Chain[len(plan.Chain)-1].ID, w.last(c).ID
	if checked := w.toVerify(); got != want || len(checked) != 1 || checked[0].ID != want {
		w.t.Fatalf("a restore takes %s and a verification %v, want %s", got, checked, want)
	}
}

// asks fails unless a plain restore asks for one of two clusters, and both warn of that.
func (w *world) asks(a, b *modelCluster) {
	w.t.Helper()
	_, err := w.repository.PlanRestore(w.t.Context(), backup.Target{})
	for _, c := range []*modelCluster{a, b} {
		if !errors.Is(err, backup.ErrOtherCluster) || !strings.Contains(err.Error(), "--backup "+w.last(c).ID) ||
			!strings.Contains(w.outlook(c).Problem, "would ask") || len(w.toVerify()) != 2 {
			w.t.Fatalf("a restore returns %v, and the status is %+v", err, w.outlook(c))
		}
	}
}

// offers fails unless a member's restore asks for exactly these clusters, and accepts each answer.
func (w *world) offers(clusters ...*modelCluster) {
	w.t.Helper()
	err := w.choose("")
	for _, c := range clusters {
		if !errors.Is(err, backup.ErrOtherCluster) || !strings.Contains(err.Error(), "--choice "+w.last(c).ID) ||
			strings.Count(err.Error(), "--choice") != len(clusters) {
			w.t.Fatalf("a restore returns %v, want %s among %d choices", err, w.last(c).ID, len(clusters))
		}
		must(w.t, w.choose(w.last(c).ID))
	}
}

// choose plans the restore of a member whose setting has the given ID.
func (w *world) choose(id string) error {
	_, err := w.repository.PlanRestore(w.t.Context(), backup.Target{Backup: id, Setting: "--choice"})
	return err
}

func (w *world) toVerify() []*backup.Manifest {
	inventory, err := w.repository.List(w.t.Context())
	must(w.t, err)
	chosen, err := inventory.Choose(nil, false)
	must(w.t, err)
	return chosen
}

func (w *world) outlook(c *modelCluster) backup.Outlook {
	return w.repository.Outlook(w.t.Context(), c.memory.Branch.Name)
}

func (w *world) keeps(c *modelCluster, want int) {
	w.t.Helper()
	if n := len(c.among(w.listed())); n != want {
		w.t.Fatalf("the cluster has %d backups, want %d", n, want)
	}
}

// inProduction returns a world with a cluster that keeps three full backups, and has them.
func inProduction(t *testing.T) (*world, *modelCluster) {
	w := newWorld(t, 1)
	w.main.retention = backup.Retention{Count: 3}
	w.main.write("a=1")
	w.days(3, w.main)
	return w, w.main
}

func TestDrillEndsAfterTwoFullBackups(t *testing.T) {
	w, production := inProduction(t)
	production.retention.Count = 1 // the first of the two does not stay
	drill := w.startCopy(production)
	w.gives(drill)
	w.days(1, production)
	w.asks(production, drill)
	w.days(1, production)
	w.gives(production)
	w.days(8, production)
	if o := w.outlook(production); o.Problem != "" || o.OtherBytes != w.last(drill).Object.SizeBytes {
		t.Errorf("the status is %+v", o)
	}
}

func TestDrillEndsAfterAWeek(t *testing.T) {
	w, production := inProduction(t)
	drill := w.startCopy(production)
	w.now = w.now.Add(oneWeek - time.Hour)
	w.take(production, backup.Incremental)
	w.asks(production, drill)
	w.now = w.now.Add(time.Hour)
	w.take(production, backup.Incremental)
	w.gives(production)
}

func TestStagingWinsOnlyByChoice(t *testing.T) {
	w, production := inProduction(t)
	staging := w.startCopy(production)
	w.days(1, production)
	w.startCopy(staging) // this drill counts as a recovery only until staging continues
	w.days(9, staging)
	w.asks(production, staging)
	staging.lineage++ // it is forced
	w.days(9, staging)
	w.asks(production, staging)
	w.keeps(production, 3)
	_, err := w.repository.Drop(t.Context(), production.memory.Branch.Name, backup.DropOptions{})
	must(t, err)
	w.gives(staging)
	if _, err = w.repository.Drop(t.Context(), staging.memory.Branch.Name, backup.DropOptions{}); err == nil {
		t.Error("the newest branch was dropped")
	}
}

func TestRecoveredOriginalKeepsItsRole(t *testing.T) {
	w, production := inProduction(t)
	staging := w.startCopy(production)
	w.days(1, production)
	recovered := w.startCopy(production)
	w.days(9, staging)
	w.asks(recovered, staging)
	w.days(2, recovered)
	w.gives(recovered)
}

func TestSuccessorInheritsAfterAWeek(t *testing.T) {
	w, production := inProduction(t)
	m, _, _ := restored(t, w.repository, backup.Target{})
	production.write("a=2") // the original stops only after the restore
	w.days(1, production)
	w.now = w.now.Add(30 * oneDay)
	next := &modelCluster{member: m, memory: originOf(m), lineage: 2, retention: backup.Retention{Count: 1}}
	for _, next.ahead = range []time.Duration{-9 * oneWeek, 0, 9 * oneWeek, 0, 0, 0, 0} {
		w.days(1, next)
		w.gives(next)
	}
	w.keeps(production, 3)
	w.days(1, next)
	w.keeps(production, 1)
}

func TestCopyOfASuccessorInheritsNothing(t *testing.T) {
	w, production := inProduction(t)
	next := w.startCopy(production)
	next.retention.Count = 30
	w.days(9, next, w.startCopy(next))
	w.keeps(production, 3)
}

func TestDamagedDrillIsNotPartOfProduction(t *testing.T) {
	w, production := inProduction(t)
	drill := w.startCopy(production)
	drill.write("a=2")
	w.days(1, drill)
	must(t, os.Truncate(filepath.Join(w.dir, w.last(drill).ID+".json"), 9))
	if o := w.outlook(production); !strings.Contains(o.Problem, "would fail") {
		t.Errorf("the status is %+v, although the damaged backup may be that of a recovery", o)
	}
	w.days(4, production)
	w.gives(production)
	w.keeps(drill, 1)
}

func TestFrequentCompactionsKeepAWeek(t *testing.T) {
	w, production := inProduction(t)
	production.retention = byDefault
	for range 8*4 + 1 {
		w.now = w.now.Add(6 * time.Hour)
		production.write("a=lost")
		production.compact(production.write("a=kept"))
		w.take(production, backup.Incremental)
	}
	w.keeps(production, 14)
	if o := w.outlook(production); w.now.Sub(o.From)/oneDay != 6 || o.Gaps != 13 || !o.GaplessFrom.Equal(w.now) {
		t.Errorf("at %v, the status is %+v", w.now, o)
	}
}

// Release 0.8.0 has written this repository, and refuses to restore it. After a drill, the member "prod" has taken two
// more full backups.
func TestRepositoryThatADrillHasBlocked(t *testing.T) {
	r, err := backup.Open(recorded.Unpack(t, "testdata/drill-0.8.0.tar.gz"))
	must(t, err)
	m, plan, _ := restored(t, r, backup.Target{})
	if got := state(t, m.store, 0); !strings.HasPrefix(got, "day=3") || len(plan.Notes) != 1 {
		t.Errorf("the restore gives %q with the notes %q, want day 3 and a note on the drill", got, plan.Notes)
	}
}

// denyingStore has one object that belongs to another user.
type denyingStore struct {
	backup.Store
	name string
}

func (s denyingStore) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if name == s.name {
		return nil, fs.ErrPermission
	}
	return s.Store.Get(ctx, name)
}

func TestManifestOfAnotherUserStopsNoBackup(t *testing.T) {
	w, production := inProduction(t)
	store := denyingStore{backup.NewDirectory(vfs.OS{}, w.dir), w.last(production).ID + ".json"}
	w.repository = backup.NewRepository(store)
	inventory, err := w.repository.List(t.Context())
	must(t, err)
	if _, err := inventory.Choose(nil, false); !errors.Is(err, backup.ErrDamaged) {
		t.Errorf("a verification overlooks the newest backup: %v", err)
	}
	w.take(production, backup.Incremental)
	w.gives(production)
}

func TestForcedStagingDoesNotSucceedARecovery(t *testing.T) {
	w, production := inProduction(t)
	staging := w.startCopy(production)
	w.days(1, production)
	recovered := w.startCopy(production)
	w.days(1, recovered, staging)
	for range 2 {
		staging.lineage++ // it is forced
		w.days(1, staging)
		w.asks(recovered, staging)
	}
}

func TestUnreadableBackupShowsThatTheOriginalWentOn(t *testing.T) {
	w, production := inProduction(t)
	staging := w.startCopy(production)
	w.days(1, production)
	must(t, os.Truncate(filepath.Join(w.dir, w.last(production).ID+".json"), 9))
	w.last(production).unreadable = true
	w.offers(production, staging)
	w.days(8, staging)
	w.offers(production, staging)
	w.keeps(production, 3)
	w.days(2, production)
	w.gives(production)
}

func TestDrillOfStagingDoesNotHideProduction(t *testing.T) {
	w, production := inProduction(t)
	staging := w.startCopy(production)
	w.days(1, production, staging)
	drill := w.startCopy(staging)
	w.days(1, staging)
	w.offers(production, staging, drill)
}

// The manifests would be the same if the first copy were staging, and the second one a recovery that has died.
func TestSecondCopyOfALostClusterStaysUntilItIsDropped(t *testing.T) {
	w, production := inProduction(t)
	recovered := w.startCopy(production)
	w.days(1, recovered)
	drill := w.startCopy(production)
	w.days(10, recovered)
	w.asks(recovered, drill)
	_, err := w.repository.Drop(t.Context(), drill.memory.Branch.Name, backup.DropOptions{})
	must(t, err)
	w.gives(recovered)
}

// The manifests would be the same if the drill were a recovery, and the setting had remained from it.
func TestSettingAfterADrillIsRefusedWithACure(t *testing.T) {
	w, production := inProduction(t)
	label := w.startCopy(production).memory.Branch.Name[:6]
	err := w.choose(w.last(production).ID)
	if err == nil || !strings.Contains(err.Error(), "backup drop --repository "+w.dir+" --force "+label) {
		t.Fatalf("the restore returns %v", err)
	}
	_, err = w.repository.Drop(t.Context(), label, backup.DropOptions{Force: true})
	must(t, err)
	must(t, w.choose(w.last(production).ID))
}

// The snapshot of a forced member does not show that the old cluster has used its last revisions, too.
func TestSnapshotOfAForcedCluster(t *testing.T) {
	w, old := inProduction(t)
	forced, memory := openMember(t, old.saveImage()), old.memory
	old.write("a=old")
	w.days(1, old)
	precious := w.last(old)
	forced.write("a=forced")
	forced.write("b=forced")
	w.days(10, &modelCluster{
		member: forced, memory: memory.Restored(forced.store.Revision()), lineage: 7, retention: old.retention,
	})
	if !precious.listed() {
		t.Error("the only backup with the old cluster's last write was removed")
	}
}

func TestSurplusAfterAWeek(t *testing.T) {
	for _, leavesWrites := range []bool{false, true} {
		w, old := inProduction(t)
		next := &modelCluster{member: openMember(t, old.saveImage()), memory: old.memory.Restored(0), lineage: 7}
		if leavesWrites {
			old.write("a=lost")
			w.days(1, old)
		}
		w.days(9, next)
		if o := w.outlook(next); (o.Surplus != "") != leavesWrites {
			t.Errorf("writes were left behind: %t; the status is %+v", leavesWrites, o)
		}
	}
}
