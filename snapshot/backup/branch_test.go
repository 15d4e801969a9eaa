package backup_test

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// runWith takes a full backup with a claim.
func (m *member) runWith(r *backup.Repository, claim backup.Claim) (*backup.Manifest, error) {
	m.apply(func(*backend.Batch) {})
	o := m.options(r, backup.Full)
	o.Claim, o.Verify = &claim, false
	return backup.Run(m.t.Context(), o)
}

// asEarlierRelease rewrites a manifest without the fields that release 0.7.0 does not know.
func asEarlierRelease(t *testing.T, r *backup.Repository, m *backup.Manifest) {
	earlier := *m
	earlier.Branch, earlier.Previous = nil, ""
	text, err := json.Marshal(earlier)
	must(t, err)
	must(t, os.WriteFile(filepath.Join(r.Location(), m.ID+".json"), text, 0o600))
}

func TestUpgradedClusterContinuesItsRepository(t *testing.T) {
	m, r := newMember(t), repository(t)
	m.write("a=1")
	asEarlierRelease(t, r, m.run(r, backup.Full))
	if _, err := newMember(t).runWith(r, backup.Claim{}); !errors.Is(err, backup.ErrOtherCluster) {
		t.Errorf("the backup of an empty cluster: %v", err)
	}
	m.compact(m.write("a=2")) // no entry is left to compare
	earlier := backup.Memory{Branch: backup.Branch{Name: backup.EarlierBranch(0xc1)}, Revision: 1}
	first, err := m.runWith(r, backup.Claim{Memory: earlier})
	must(t, err)
	m.write("a=3")
	second, err := m.runWith(r, backup.Claim{Memory: first.Memory()})
	must(t, err)
	asEarlierRelease(t, r, second) // as a member that is not upgraded yet does when it verifies the backup
	_, err = r.PruneBranch(t.Context(), first.Branch.Name, backup.Retention{Count: 1})
	must(t, err)
	inventory, err := r.List(t.Context())
	must(t, err)
	// The first backup was verified, so it stays.
	if n := len(inventory.Backups); n != 2 || inventory.Backups[1].ID != second.ID {
		t.Errorf("%d backups are left, want the verified one and the newest one", n)
	}
}

func TestFirstBackupWithoutAnOutcome(t *testing.T) {
	m, r := newMember(t), repository(t)
	m.write("a=1")
	_, err := m.runWith(r, backup.Claim{NewName: "aaaaaa"})
	must(t, err)
	m.compact(m.write("a=2"))
	second, err := m.runWith(r, backup.Claim{NewName: "bbbbbb", Tried: []string{"aaaaaa"}})
	must(t, err)
	_, err = m.runWith(r, backup.Claim{Memory: second.Memory()})
	must(t, err)
	decisions, err := r.PruneBranch(t.Context(), "bbbbbb", backup.Retention{Count: 1})
	if err != nil || len(decisions) != 3 || !decisions[0].Remove {
		t.Errorf("the retention has decided %+v, %v", decisions, err)
	}
}

func TestTimeThatWasCompactedBeforeItsBackup(t *testing.T) {
	m, r := newMember(t), repository(t)
	m.write("a=1")
	before := m.run(r, backup.Full)
	lost := backup.Sample{Time: time.Now(), Revision: m.write("a=2")}
	m.known = []backup.Sample{lost}
	m.compact(m.write("a=3"))
	m.run(r, backup.Incremental)
	_, err := r.PlanRestore(t.Context(), backup.Target{At: lost.Time})
	if !errors.Is(err, backup.ErrNotHeld) || !strings.Contains(err.Error(), "--backup "+before.ID) {
		t.Errorf("the restore returns %v, want an error that offers %s", err, before.ID)
	}
}

// The backups of earlier releases have no lineage, and after a compaction nothing shows that they differ from a copy
// with the same cluster ID. Only the copy's memory says where the two have parted.
func TestCopyKeepsTheLaterBackupsOfAnEarlierRelease(t *testing.T) {
	for name, forced := range map[string]bool{"first backup": false, "forced later": true} {
		t.Run(name, func(t *testing.T) {
			original, r := newMember(t), repository(t)
			shared := original.write("a=1")
			asEarlierRelease(t, r, original.run(r, backup.Full))
			original.write("a=only in the original")
			later := original.run(r, backup.Full)
			asEarlierRelease(t, r, later)
			m, _, _ := restored(t, r, backup.Target{Revision: shared})
			memory := originOf(m)
			take := func(lineage uint64) {
				m.apply(func(*backend.Batch) {})
				o := m.options(r, backup.Full)
				o.Claim, o.UsedBefore = &backup.Claim{Memory: memory, Lineage: lineage}, memory.Branch.Name != ""
				taken, err := backup.Run(t.Context(), o)
				must(t, err)
				memory = taken.Memory()
			}
			if forced {
				take(1)
			}
			for range 5 {
				m.compact(m.write("a=only in the copy"))
			}
			take(2)
			take(2)
			_, err := r.PruneBranch(t.Context(), memory.Branch.Name, backup.Retention{Count: 1})
			must(t, err)
			inventory, err := r.List(t.Context())
			must(t, err)
			if inventory.Find(later.ID) == nil {
				t.Errorf("the copy has removed %s, although it was restored at revision %d", later.ID, shared)
			}
		})
	}
}

func TestRestoreNamesNewerDataWithoutAManifest(t *testing.T) {
	m, r := newMember(t), repository(t)
	m.write("a=1")
	m.run(r, backup.Full)
	m.grant(7) // like a change of the users, this adds no revision
	lost := m.run(r, backup.Incremental)
	must(t, os.Remove(filepath.Join(r.Location(), lost.ID+".json")))
	plan, err := r.PlanRestore(t.Context(), backup.Target{})
	must(t, err)
	if len(plan.Notes) != 1 || !strings.Contains(plan.Notes[0], lost.ID) {
		t.Errorf("the notes are %q, want one about %s", plan.Notes, lost.ID)
	}
}
