package backup_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// TestEveryRevision restores every revision of a random history with compactions, full backups and incremental ones. It
// compares the keys. If the hash of the member was recorded at a revision, it also compares the hash.
func TestEveryRevision(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	m, r := newMember(t), repository(t)
	states := map[int64]string{}
	hashes := map[int64]mvcc.HashKVResult{}
	first := int64(0)
	for round := range 8 {
		for range 6 {
			var ops []string
			for _, key := range rng.Perm(8)[:1+rng.IntN(3)] {
				op := fmt.Sprintf("k%d=%d", key, rng.IntN(1000))
				if rng.IntN(4) == 0 {
					op = fmt.Sprintf("-k%d", key)
				}
				ops = append(ops, op)
			}
			rev := m.write(ops...)
			states[rev] = state(t, m.store, rev)
		}
		if round%3 == 2 {
			// Do not compact the revisions since the last backup, because the next incremental backup needs them.
			m.compact(m.store.Revision() - 6 - int64(rng.IntN(3)))
		}
		kind := backup.Incremental
		if round == 0 || round == 5 {
			kind = backup.Full
		}
		b := m.run(r, kind)
		if b.Kind != kind || !b.Good() {
			t.Fatalf("round %d: %s backup, verification %+v, reason %q", round, b.Kind, b.Verification, b.Reason)
		}
		if first == 0 {
			first = b.ToRevision
		}
		h, err := m.store.ReadHashKV(context.Background(), 0)
		must(t, err)
		hashes[b.ToRevision] = h
	}
	for rev := first; rev <= m.store.Revision(); rev++ {
		got, plan, result := restored(t, r, backup.Target{Revision: rev})
		if want := states[rev]; state(t, got.store, 0) != want || result.Revision != rev {
			t.Fatalf("revision %d, restored to %d by %d backups:\n%s\nwanted\n%s", rev, result.Revision, len(plan.Chain),
				state(t, got.store, 0), want)
		}
		if want, ok := hashes[rev]; ok {
			h, err := got.store.ReadHashKV(context.Background(), 0)
			must(t, err)
			if h.Hash != want.Hash || h.CompactRevision != want.CompactRevision {
				t.Fatalf("revision %d: hash %+v, the member's was %+v", rev, h, want)
			}
		}
	}
	newest, _, _ := restored(t, r, backup.Target{})
	newest.compact(m.store.Revision() - 1)
	m.compact(m.store.Revision() - 1)
	if entries(t, newest) != entries(t, m) {
		t.Fatal("after the same compaction the entries differ")
	}
}

// TestFullInstead checks that a full backup is taken if an incremental one is impossible, and that the manifest has the
// reason.
func TestFullInstead(t *testing.T) {
	ctx := context.Background()
	for _, test := range []struct {
		name, reason string
		act          func(m *member) *member
	}{
		{"first", "there is no complete full backup", nil},
		{"compacted", "was compacted at", func(m *member) *member {
			m.write("a=1")
			m.compact(m.write("a=2"))
			return m
		}},
		{"restored", "have different histories", func(m *member) *member {
			must(t, m.backend.Flush(ctx))
			other := newMember(t) // has the same revisions, but another history
			other.index = m.index + 100
			for other.store.Revision() < m.store.Revision()+3 {
				other.write("a=other")
			}
			return other
		}},
		{"lagging", "the cluster was restored, or the member lags", func(m *member) *member {
			other := newMember(t)
			other.index = m.index + 100
			other.write("a=1")
			return other
		}},
		{"another log", "the log differs from that of the last backup", func(m *member) *member {
			other := newMember(t)
			for other.store.Revision() < m.store.Revision()+1 {
				other.index = 0
				other.write("a=1")
			}
			return other
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			m, r := newMember(t), repository(t)
			for i := range 5 {
				m.write(fmt.Sprintf("a=%d", i))
			}
			if test.act != nil {
				m.run(r, backup.Full)
				m = test.act(m)
			}
			b := m.run(r, backup.Incremental)
			if b.Kind != backup.Full || !strings.Contains(b.Reason, test.reason) {
				t.Fatalf("%s backup, reason %q, wanted a full one because %q", b.Kind, b.Reason, test.reason)
			}
		})
	}
}

// TestBackupAfterDamage damages a full backup that incremental ones are based on. Whichever backups a verification then
// marks as bad, the next backup must not be based on the damaged one.
func TestBackupAfterDamage(t *testing.T) {
	ctx := context.Background()
	for _, test := range []struct {
		name     string
		marked   string // the backups that the verification reads or restores
		readOnly bool
	}{
		{"restore the newest", "3", false},
		{"restore an older one", "2", false},
		{"restore all", "123", false},
		{"read all", "123", true},
	} {
		t.Run(test.name, func(t *testing.T) {
			m, r := newMember(t), repository(t)
			m.write("a=1")
			full := m.run(r, backup.Full)
			for range 2 {
				m.write("a=2")
				m.run(r, backup.Incremental)
			}
			path := filepath.Join(r.Location(), full.Object.Name)
			data, err := os.ReadFile(path)
			must(t, err)
			data[len(data)/2] ^= 0x10
			must(t, os.WriteFile(path, data, 0o600))
			inventory, err := r.List(ctx)
			must(t, err)
			for i, b := range inventory.Backups {
				if strings.Contains(test.marked, fmt.Sprint(i+1)) {
					_, err := r.Verify(ctx, inventory, b, test.readOnly, t.TempDir())
					must(t, err)
				}
			}
			for i, want := range []backup.Kind{backup.Full, backup.Incremental} {
				m.write("a=3")
				if b := m.run(r, backup.Incremental); b.Kind != want || i == 0 && !strings.Contains(b.Reason, "did not pass its verification") {
					t.Errorf("%s backup, reason %q, wanted a %s one", b.Kind, b.Reason, want)
				}
			}
			restored(t, r, backup.Target{})
		})
	}
}

// TestIdle checks that an idle store needs no further full backups, even if its whole history is compacted.
func TestIdle(t *testing.T) {
	for _, last := range []string{"a=2", "-a"} {
		m, r := newMember(t), repository(t)
		m.write("a=1")
		rev := m.write(last)
		m.run(r, backup.Full)
		m.compact(rev)
		kinds := ""
		for range 4 {
			b := m.run(r, backup.Incremental)
			kinds += string(b.Kind[:1])
			if b.ToRevision != rev {
				t.Fatalf("reaches revision %d, not %d", b.ToRevision, rev)
			}
		}
		if kinds != "iiii" {
			t.Errorf("after %q: kinds %s, all were to be incremental", last, kinds)
		}
		restored(t, r, backup.Target{})
	}
	m, r := newMember(t), repository(t) // nothing has ever been written to this store
	m.run(r, backup.Full)
	if b := m.run(r, backup.Incremental); b.Kind != backup.Incremental {
		t.Errorf("empty store: %s because %s", b.Kind, b.Reason)
	}
	restored(t, r, backup.Target{})
}

// TestLeases checks that a restored database has the leases that existed at the end of the backup. It must also have
// older leases if keys are attached to them.
func TestLeases(t *testing.T) {
	m, r := newMember(t), repository(t)
	m.grant(1)
	m.grant(2)
	attached := m.write("x=1@1", "y=1@2")
	m.run(r, backup.Full)
	m.grant(3)
	m.grant(4)
	before := m.write("z=1@4")
	m.revoke(4)
	m.revoke(1)
	m.write("-x", "-z")
	m.run(r, backup.Incremental)
	leases := func(m *member) string {
		view := m.backend.View()
		defer view.Close()
		ids := ""
		must(t, view.ScanBucket(schema.Lease, nil, nil, func(k, _ []byte) error {
			ids += fmt.Sprint(k[7])
			return nil
		}))
		return ids
	}
	for _, test := range []struct {
		rev    int64
		leases string
		lost   int
	}{
		{attached, "12", 0},
		{before, "1234", 1}, // lease 4 is granted again, because no backup was taken while it existed
		{before + 1, "23", 0},
	} {
		got, _, result := restored(t, r, backup.Target{Revision: test.rev})
		if leases(got) != test.leases || result.LostLeases != test.lost {
			t.Errorf("revision %d: leases %s, %d lost; wanted %s, %d", test.rev, leases(got), result.LostLeases, test.leases, test.lost)
		}
	}
}

// TestRestoresAtTheSameTime checks that a restore does not delete the database that another restore is assembling for the
// same directory. If the other restore was killed, its file must not prevent the next restore.
func TestRestoresAtTheSameTime(t *testing.T) {
	ctx := context.Background()
	m, r := newMember(t), repository(t)
	m.write("a=1")
	m.run(r, backup.Full)
	plan, err := r.PlanRestore(ctx, backup.Target{})
	must(t, err)
	o := snapshot.RestoreOptions{DataDir: filepath.Join(t.TempDir(), "data"), InitialMmapBytes: 1 << 24}
	assembly := filepath.Join(o.DataDir, snapshot.AssemblyName)
	lock, err := snapshot.LockRestore(assembly, o.DataDir)
	must(t, err)
	unfinished := filepath.Join(assembly, "db")
	must(t, os.WriteFile(unfinished, []byte("half"), 0o600))
	if _, err := plan.Run(ctx, o); err == nil || !strings.Contains(err.Error(), "another restore into data-dir") {
		t.Errorf("the second restore returned %v", err)
	}
	if content, err := os.ReadFile(unfinished); string(content) != "half" {
		t.Errorf("the file of the first restore contains %q, %v", content, err)
	}
	must(t, lock.Close())
	_, err = plan.Run(ctx, o)
	must(t, err)
	if left, _ := filepath.Glob(filepath.Join(o.DataDir, "*.part")); len(left) > 0 {
		t.Errorf("files remain: %v", left)
	}
}

// TestDamage flips a bit or removes bytes in each object of a repository. Each time, the error must name the backup,
// and the restore must fail.
func TestDamage(t *testing.T) {
	ctx := context.Background()
	m, r := newMember(t), repository(t)
	m.write("a=1")
	full := m.run(r, backup.Full)
	m.write("a=2")
	increment := m.run(r, backup.Incremental)
	for _, b := range []*backup.Manifest{full, increment} {
		path := filepath.Join(r.Location(), b.Object.Name)
		whole, err := os.ReadFile(path)
		must(t, err)
		for at := 0; at < len(whole); at += 1 + len(whole)/40 {
			damaged := append([]byte(nil), whole...)
			damaged[at] ^= 0x10
			for _, content := range [][]byte{damaged, whole[:at]} {
				must(t, os.WriteFile(path, content, 0o600))
				v, err := r.VerifyByReading(ctx, b)
				must(t, err)
				if !strings.Contains(v.Error, b.Object.Name) {
					t.Fatalf("byte %d of %s: %q", at, b.Object.Name, v.Error)
				}
			}
		}
		plan, err := r.PlanRestore(ctx, backup.Target{})
		if err == nil {
			_, err = plan.Run(ctx, snapshot.RestoreOptions{DataDir: filepath.Join(t.TempDir(), "d")})
		}
		if !errors.Is(err, backup.ErrDamaged) && !errors.Is(err, backup.ErrNotHeld) {
			// A truncated backup is detected by its size. The earlier full backup is then the newest one.
			if b.Kind == backup.Full {
				t.Fatalf("restore from a damaged backup: %v", err)
			}
		}
		must(t, os.WriteFile(path, whole, 0o600))
	}
	must(t, os.Remove(filepath.Join(r.Location(), full.Object.Name)))
	inventory, err := r.List(ctx)
	must(t, err)
	if len(inventory.Problems) != 1 || !strings.Contains(inventory.Problems[0], full.ID) {
		t.Errorf("problems %q", inventory.Problems)
	}
	if _, err = r.PlanRestore(ctx, backup.Target{}); !errors.Is(err, backup.ErrNotHeld) || !strings.Contains(err.Error(), full.ID) {
		t.Errorf("restore without the full backup: %v", err)
	}
	must(t, os.WriteFile(filepath.Join(r.Location(), increment.ID+".json"), []byte("{"), 0o600))
	if inventory, err = r.List(ctx); err != nil || !strings.Contains(fmt.Sprint(inventory.Problems), increment.ID) {
		t.Errorf("%v, %v", inventory, err)
	}
}

// TestDamagedManifest damages the manifest of one backup at a time. Until retention removes the whole family, every
// backup must be kept, so that it can be restored once the manifest is repaired.
func TestDamagedManifest(t *testing.T) {
	ctx := context.Background()
	for damaged := range 3 {
		m, r := newMember(t), repository(t)
		run := func(hoursAgo int, kind backup.Kind) *backup.Manifest {
			m.write("a=1")
			taken := time.Now().Add(-time.Duration(hoursAgo) * time.Hour)
			b, err := backup.Run(backup.WithClock(ctx, func() time.Time { return taken }), m.options(r, kind))
			must(t, err)
			return b
		}
		family := []*backup.Manifest{run(4, backup.Full), run(3, backup.Incremental), run(2, backup.Incremental)}
		manifest := filepath.Join(r.Location(), family[damaged].ID+".json")
		text, err := os.ReadFile(manifest)
		must(t, err)
		must(t, os.WriteFile(manifest, text[:len(text)/2], 0o600))
		old := time.Now().Add(-100 * time.Hour)
		must(t, os.Chtimes(filepath.Join(r.Location(), family[damaged].Object.Name), old, old))
		run(1, backup.Full)
		_, err = r.Prune(ctx, 0xc1, backup.Retention{Count: 2}, false)
		must(t, err)
		must(t, os.WriteFile(manifest, text, 0o600))
		if _, plan, _ := restored(t, r, backup.Target{Revision: family[2].ToRevision}); len(plan.Chain) != 3 {
			t.Errorf("backup %d: %d backups were used, wanted the repaired one and the other two", damaged, len(plan.Chain))
		}
		must(t, os.WriteFile(manifest, nil, 0o600))
		_, err = r.Prune(ctx, 0xc1, backup.Retention{Count: 1}, false)
		must(t, err)
		left, err := os.ReadDir(r.Location())
		must(t, err)
		if len(left) != 3 {
			t.Errorf("%v remain, wanted the last backup and the marker", left)
		}
	}
}

// TestTimes checks that the recorded samples determine the revision for a time.
func TestTimes(t *testing.T) {
	ctx := context.Background()
	m, r := newMember(t), repository(t)
	start := time.Now().Add(-time.Hour).UTC().Truncate(time.Second)
	minute := func(n int) time.Time { return start.Add(time.Duration(n) * time.Minute) }
	for i := range 10 {
		m.known = append(m.known, backup.Sample{Time: minute(i), Revision: m.write(fmt.Sprintf("a=%d", i))})
		if i == 3 {
			m.run(r, backup.Full) // the date of this backup is the current time, which is an hour later
		}
	}
	last := m.run(r, backup.Incremental)
	for i := range 10 {
		for _, second := range []time.Duration{0, 59 * time.Second} {
			plan, err := r.PlanRestore(ctx, backup.Target{At: minute(i).Add(second)})
			must(t, err)
			if want := m.known[i].Revision; plan.Revision != want || !plan.Known.Equal(minute(i)) {
				t.Fatalf("%v: revision %d known at %v, wanted %d", minute(i).Add(second), plan.Revision, plan.Known, want)
			}
			if want := 1 + min(1, max(0, i-3)); len(plan.Chain) != want {
				t.Fatalf("%v: %d backups, wanted %d", minute(i), len(plan.Chain), want)
			}
		}
	}
	held := fmt.Sprintf("%s to %s, revisions 1 to 11", minute(0).Format(time.RFC3339), last.TakenAt.Format(time.RFC3339))
	for _, at := range []time.Time{minute(-1), last.TakenAt.Add(time.Second), last.TakenAt.Add(time.Hour)} {
		if _, err := r.PlanRestore(ctx, backup.Target{At: at}); !errors.Is(err, backup.ErrNotHeld) || !strings.Contains(err.Error(), held) {
			t.Errorf("%v: %v, wanted %q", at, err, held)
		}
	}
	for _, rev := range []int64{12, -3} {
		if _, err := r.PlanRestore(ctx, backup.Target{Revision: rev}); !errors.Is(err, backup.ErrNotHeld) {
			t.Errorf("revision %d: %v", rev, err)
		}
	}
}

// TestOtherCluster checks that a repository is not shared by several clusters unless Force is set.
func TestOtherCluster(t *testing.T) {
	ctx := context.Background()
	m, r := newMember(t), repository(t)
	m.write("a=1")
	m.run(r, backup.Full)
	o := m.options(r, backup.Full)
	o.ClusterID = 0xc2
	if _, err := backup.Run(ctx, o); !errors.Is(err, backup.ErrOtherCluster) || !strings.Contains(err.Error(), "c1") {
		t.Fatalf("%v", err)
	}
	o.Force = true
	_, err := backup.Run(ctx, o)
	must(t, err)
	if _, err = r.PlanRestore(ctx, backup.Target{}); !errors.Is(err, backup.ErrOtherCluster) {
		t.Fatalf("%v", err)
	}
	plan, err := r.PlanRestore(ctx, backup.Target{ClusterID: 0xc2})
	if err != nil || plan.Chain[0].ClusterID != 0xc2 {
		t.Fatalf("%v, %v", plan, err)
	}
}

// The status shows a percentage for each phase that has a total. It must not stay at 0 %.
func TestPhasesWithATotalAdvance(t *testing.T) {
	m := newMember(t)
	m.write("k=v")
	o := m.options(repository(t), backup.Full)
	advanced := map[string]bool{}
	o.Progress = func(phase string, done, total int64) { advanced[phase] = total == 0 || done > 0 }
	_, err := backup.Run(t.Context(), o)
	must(t, err)
	for _, phase := range []string{"hash", "upload", "verify"} {
		if !advanced[phase] {
			t.Errorf("the phase %s is missing, or has ended at 0 %%", phase)
		}
	}
}
