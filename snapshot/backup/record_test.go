package backup_test

import (
	"context"
	"errors"
	"io"
	"iter"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

// steppedStore calls before ahead of each access to a single object.
type steppedStore struct {
	backup.Store
	before func()
}

func (s steppedStore) Put(ctx context.Context, name string, size int64, write func(io.Writer) error) error {
	s.before()
	return s.Store.Put(ctx, name, size, write)
}

func (s steppedStore) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	s.before()
	return s.Store.Get(ctx, name)
}

func (s steppedStore) Stat(ctx context.Context, name string) (backup.ObjectInfo, error) {
	s.before()
	return s.Store.Stat(ctx, name)
}

func (s steppedStore) Delete(ctx context.Context, name string) error {
	s.before()
	return s.Store.Delete(ctx, name)
}

// oneBackup returns a function that creates a store in memory with a full backup, which is always the same.
func oneBackup(t *testing.T) func() backup.Store {
	original := backup.NewDirectory(vfs.OS{}, t.TempDir())
	m := newMember(t)
	m.write("k=v")
	m.run(backup.NewRepository(original), backup.Full)
	objects, err := original.List(t.Context())
	must(t, err)
	return func() backup.Store {
		store := backup.NewDirectory(testfs.NewMem(), "/repository")
		for _, o := range objects {
			in, err := original.Get(t.Context(), o.Name)
			content := readAll(t, in, err)
			must(t, store.Put(t.Context(), o.Name, o.Size, func(w io.Writer) error {
				_, err := io.WriteString(w, content)
				return err
			}))
		}
		created := time.Now()
		return &misreporting{store, func(objects []backup.ObjectInfo) []backup.ObjectInfo {
			for n := range objects {
				objects[n].Modified = created // files in memory have no time, and would never be swept
			}
			return objects
		}}
	}
}

// The largest numbers of accesses to the store.
const verifySteps, removeSteps = 10, 3

// A backup is removed while it is verified, in every order of the accesses to the store. It stays removed, and does not count as damaged.
func TestRemovalDuringVerification(t *testing.T) {
	fresh := oneBackup(t)
	var try func(order []int)
	try = func(order []int) {
		if len(order) == removeSteps {
			removeDuringVerification(t, fresh(), order)
			return
		}
		for at := slices.Max(append([]int{0}, order...)); at <= verifySteps; at++ {
			try(append(slices.Clone(order), at))
		}
	}
	try(nil)
}

// removeDuringVerification lets access i of the removal happen before access order[i] of the verification.
func removeDuringVerification(t *testing.T, store backup.Store, order []int) {
	ctx := t.Context()
	inventory, err := backup.NewRepository(store).List(ctx)
	must(t, err)
	m := inventory.Backups[0]
	advance, stop := iter.Pull(func(yield func(struct{}) bool) {
		remover := backup.NewRepository(steppedStore{store, func() { yield(struct{}{}) }})
		if err := remover.Remove(ctx, m); err != nil {
			t.Error(err)
		}
	})
	advance() // up to the first access
	step, next := 0, 0
	verifier := backup.NewRepository(steppedStore{store, func() {
		for ; next < len(order) && order[next] == step; next++ {
			advance()
		}
		step++
	}})
	v, err := verifier.Verify(ctx, inventory, m, true, "")
	stop() // completes the removal
	if err == nil && v.Error != "" || err != nil && !errors.Is(err, backup.ErrUnknown) {
		t.Errorf("order %v: result %+v, %v; want a good or a removed backup", order, v, err)
	}
	after, err := backup.NewRepository(store).List(ctx)
	must(t, err)
	if len(after.Backups)+len(after.Problems)+len(after.Strays) > 0 {
		t.Fatalf("order %v: the repository has %d backups, the problems %q and the strays %v", order, len(after.Backups), after.Problems, after.Strays)
	}
}

// A backup is removed while it is verified, and the verification is killed at any later access to the store. The backup stays removed.
func TestKilledVerification(t *testing.T) {
	fresh, ctx := oneBackup(t), t.Context()
	for removeAt := range verifySteps {
		for killAt := removeAt; killAt < verifySteps; killAt++ {
			store := fresh()
			r := backup.NewRepository(store)
			inventory, err := r.List(ctx)
			must(t, err)
			m, step := inventory.Backups[0], 0
			var verifier sync.WaitGroup
			verifier.Go(func() {
				backup.NewRepository(steppedStore{store, func() {
					if step == removeAt {
						r.Remove(ctx, m)
					}
					if step++; step > killAt {
						runtime.Goexit()
					}
				}}).Verify(ctx, inventory, m, true, "")
			})
			if verifier.Wait(); step <= removeAt {
				continue // the verification has ended before the removal
			}
			inventory, err = r.List(ctx)
			if err != nil || len(inventory.Backups)+len(inventory.Problems) > 0 {
				t.Fatalf("removed at %d, killed at %d: %+v, %v", removeAt, killAt, inventory, err)
			}
			must(t, r.Sweep(ctx, inventory, time.Now()))
			if _, err := store.Stat(ctx, m.ID+".json"); !errors.Is(err, backup.ErrNotExist) {
				t.Fatalf("removed at %d, killed at %d: the manifest was not swept: %v", removeAt, killAt, err)
			}
			must(t, r.Sweep(ctx, inventory, time.Now().Add(2*time.Hour)))
			if inventory, err = r.List(ctx); err != nil || len(inventory.Strays) > 0 {
				t.Fatalf("removed at %d, killed at %d: after two hours: %+v, %v", removeAt, killAt, inventory, err)
			}
		}
	}
}

// keepingStore has credentials that do not permit deletions.
type keepingStore struct{ backup.Store }

func (keepingStore) Delete(context.Context, string) error { return errors.New("access denied") }

// A backup whose data was lost is bad, and stays listed.
func TestVerificationOfLostData(t *testing.T) {
	store := oneBackup(t)()
	r := backup.NewRepository(store)
	inventory, err := r.List(t.Context())
	must(t, err)
	m := inventory.Backups[0]
	_, err = backup.NewRepository(keepingStore{store}).Verify(t.Context(), inventory, m, true, "") // must not make it look removed
	must(t, err)
	must(t, store.Delete(t.Context(), m.Object.Name))
	if v, err := r.Verify(t.Context(), inventory, m, true, ""); err != nil || v.Error == "" {
		t.Errorf("result %+v, %v; want a bad backup", v, err)
	}
	if inventory, err = r.List(t.Context()); err != nil || inventory.Find(m.ID) == nil || !inventory.Broken[m.ID] {
		t.Errorf("inventory %+v, %v; want a broken backup", inventory, err)
	}
}

// A backup whose files are intact is still bad if it restores another history than the member had.
func TestVerificationComparesWithTheMember(t *testing.T) {
	r := backup.NewRepository(oneBackup(t)())
	inventory, err := r.List(t.Context())
	must(t, err)
	inventory.Backups[0].Hash.Hash++
	v, err := r.VerifyByRestoring(t.Context(), inventory.Backups, t.TempDir())
	if err != nil || !strings.Contains(v.Error, "but the member had") {
		t.Errorf("result %+v, %v; want a difference of the hashes", v, err)
	}
}

// listedStore has a fixed list of objects, which may be out of date.
type listedStore struct {
	backup.Store
	objects []backup.ObjectInfo
}

func (s listedStore) List(context.Context) ([]backup.ObjectInfo, error) { return s.objects, nil }

// A listing contains only the manifest of a backup that is being added or removed. This is no damage.
func TestListingWithoutData(t *testing.T) {
	store := oneBackup(t)()
	objects, err := store.List(t.Context())
	must(t, err)
	r := backup.NewRepository(listedStore{store, slices.DeleteFunc(objects, func(o backup.ObjectInfo) bool { return !strings.HasSuffix(o.Name, ".json") })})
	added, err := r.List(t.Context())
	if err != nil || len(added.Backups) != 1 || len(added.Problems) > 0 {
		t.Fatalf("while the backup is added: %+v, %v", added, err)
	}
	must(t, r.Remove(t.Context(), added.Backups[0]))
	if removed, err := r.List(t.Context()); err != nil || len(removed.Backups)+len(removed.Problems) > 0 {
		t.Errorf("while the backup is removed: %+v, %v", removed, err)
	}
}
