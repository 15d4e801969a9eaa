package mvcc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/mvcc/index"
	"github.com/upkeep-kv/upkeep/mvcc/internal/checksums"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// never is a number of changes that no test reaches, so that a store writes no checkpoint on its own.
const never = 1 << 30

// checkpointed is a store that writes checkpoints only when the test asks for one.
type checkpointed struct {
	*fixture
	logged *observer.ObservedLogs
}

func newCheckpointed(t testing.TB) checkpointed {
	core, logged := observer.New(zap.InfoLevel)
	path := filepath.Join(t.TempDir(), "checkpoint")
	return checkpointed{newFixture(t, Config{Logger: zap.New(core), Checkpoints: Checkpoints{Path: path, LeastChanges: never}}), logged}
}

func (c checkpointed) checkpointPath() string { return c.cfg.Checkpoints.Path }

// checkpoint writes a checkpoint at once. It stops the goroutine that usually does this, and starts it again.
func (f *fixture) checkpoint() error {
	f.checkpoints.stop()
	defer f.checkpoints.start()
	return f.checkpoints.write(context.Background(), zap.InfoLevel)
}

// reopened opens the store again. The store must reject the checkpoint with an error that contains the given text, or
// use the checkpoint if the text is empty. In both cases, the index must be the same as one built from the whole
// database.
func (c checkpointed) reopened(refused string) {
	c.t.Helper()
	c.logged.TakeAll()
	c.reopen()
	used := c.logged.FilterMessage("read the key index from its checkpoint").Len() == 1
	var why string
	for _, entry := range c.logged.FilterMessageSnippet("could not use the checkpoint of the key index").All() {
		why = fmt.Sprint(entry.ContextMap()["error"])
	}
	if used != (refused == "") || !strings.Contains(why, refused) {
		c.t.Errorf("the checkpoint was used: %v, refused with %q; want %q", used, why, refused)
	}
	c.checkIndex()
}

// checkIndex compares the index with one that is built from the whole database.
func (f *fixture) checkIndex() {
	f.t.Helper()
	view := f.backend.View()
	defer view.Close()
	want, _, _, err := loadIndex(view, checksums.New(0, 0))
	must(f.t, err)
	mustEqual(f.t, "the index", histories(f.index, f.CompactRevision()), histories(want, f.CompactRevision()))
}

// histories lists everything that reads can see in an index at or above revision floor.
func histories(x *index.Index, floor int64) (all []string) {
	const last = 1 << 60
	var found []index.Found
	for span := index.NewSpan(nil, []byte{0}); !span.Done(); {
		found = x.Collect(found, &span, max(floor, 0), 1000)
	}
	for _, f := range found {
		all = append(all, fmt.Sprintf("%s at the floor: %v", f.Key, f.Rev))
	}
	found = found[:0]
	for span := index.NewSpan(nil, []byte{0}); !span.Done(); {
		found = x.Collect(found, &span, last, 1000)
	}
	for _, f := range found {
		all = append(all, fmt.Sprintf("%s: %+v", f.Key, f))
	}
	var changes []index.History
	for span := index.NewSpan(nil, []byte{0}); !span.Done(); {
		changes, _ = x.Histories(changes, &span, floor+1, last, 1000, 1000)
	}
	for _, h := range changes {
		all = append(all, fmt.Sprintf("%s: %v", h.Key, h.Changes))
	}
	x.Leases(func(key string, lease int64) { all = append(all, fmt.Sprintf("%s has lease %d", key, lease)) })
	return all
}

// TestChangesAfterACheckpoint covers the changes after which a checkpoint is still valid, and those after which it must
// be refused.
func TestChangesAfterACheckpoint(t *testing.T) {
	c := newCheckpointed(t)
	for i := range 500 {
		c.put(fmt.Sprintf("key %d", i%300), "v")
	}
	c.reopen()
	must(t, c.checkpoint())
	c.reopened("")
	c.put("key 7", "after")
	c.write(func(w *WriteTxn) { w.DeleteRange([]byte("key 1"), []byte("key 2")) })
	c.reopened("")

	must(t, c.compact(400)) // below the checkpoint's revision
	c.reopened("")
	at := c.Revision()
	must(t, c.compact(at)) // above the checkpoint's revision
	c.reopened(fmt.Sprintf("compacted at %d", at))
	must(t, c.checkpoint())
	c.reopened("")

	// Some versions of etcd also delete the tombstones of the compacted revision. The database then has fewer changes
	// than the index after the same compaction, and the checkpoint must be refused.
	gone := c.write(func(w *WriteTxn) { w.DeleteRange([]byte("key 3"), []byte("key 4")) })
	must(t, c.checkpoint())
	must(t, c.compact(gone))
	c.reopened("")
	c.edited = true
	_, err := c.backend.Background(context.Background(), []backend.Op{
		{Bucket: schema.Key, Key: revision.AppendKey(nil, revision.Revision{Main: gone}, true), Delete: true},
	})
	must(t, err)
	c.backend.Abandon() // a clean stop would take the deletion for damage
	c.reopened("has left other changes")
}

// TestCheckpointOfAnotherState checks that a store refuses a checkpoint that does not match its database. The first one
// belongs to another store. The second one is the store's own, but the database has been replaced by an older copy and
// then changed.
func TestCheckpointOfAnotherState(t *testing.T) {
	c, other := newCheckpointed(t), newCheckpointed(t)
	for _, f := range []checkpointed{c, other} {
		f.put("a", "1")
		must(t, f.checkpoint())
	}
	foreign, err := os.ReadFile(other.checkpointPath())
	must(t, err)
	must(t, os.WriteFile(c.checkpointPath(), foreign, 0o600))
	c.reopened("another database")
	must(t, c.checkpoint())

	must(t, c.backend.Flush(context.Background()))
	c.close()
	old, err := os.ReadFile(c.path)
	must(t, err)
	c.open()
	c.put("b", "2")
	must(t, c.checkpoint())
	c.close()
	must(t, os.WriteFile(c.path, old, 0o600))
	must(t, backend.RemoveSeal(c.path)) // as after a crash
	c.open()
	c.put("c", "another history")
	c.put("c", "another history")
	c.reopened("another state")
}

// TestDamagedCheckpoint flips bits and truncates the file at random positions.
func TestDamagedCheckpoint(t *testing.T) {
	c := newCheckpointed(t)
	for i := range 300 {
		c.put(fmt.Sprintf("key %d", i), "v")
	}
	must(t, c.checkpoint())
	sound, err := os.ReadFile(c.checkpointPath())
	must(t, err)
	random := rand.New(rand.NewSource(1))
	for range 20 {
		damaged := bytes.Clone(sound)
		damaged[random.Intn(len(damaged))] ^= 1 << random.Intn(8)
		must(t, os.WriteFile(c.checkpointPath(), damaged, 0o600))
		c.reopened("invalid checkpoint")
		must(t, os.WriteFile(c.checkpointPath(), sound[:random.Intn(len(sound))], 0o600))
		c.reopened("invalid checkpoint")
	}
	must(t, os.WriteFile(c.checkpointPath(), sound, 0o600))
	c.reopened("")
}

// TestCheckpointWhileWriting writes checkpoints while the store changes. A checkpoint then has some of the later
// changes, and the index must still match the database.
func TestCheckpointWhileWriting(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	c := newCheckpointed(t)
	random := rand.New(rand.NewSource(2))
	change := func() {
		c.write(func(w *WriteTxn) {
			for range 1 + random.Intn(20) {
				key := fmt.Appendf(nil, "key %d", random.Intn(5000))
				if random.Intn(4) == 0 {
					w.DeleteRange(key, nil)
				} else {
					w.Put(key, []byte("v"), random.Int63n(3))
				}
			}
		})
	}
	for range 1000 {
		change()
	}
	for range 10 {
		written := make(chan error, 1)
		go func() { written <- c.checkpoint() }()
		for done := false; !done; {
			change()
			select {
			case err := <-written:
				must(t, err)
				done = true
			default:
			}
		}
		for range random.Intn(50) {
			change()
		}
		must(t, c.compact(c.CompactRevision()+2+random.Int63n(100)))
		c.reopened("")
	}
}

// TestCheckpointIsDurable checks that a checkpoint has no change that the database loses in a crash.
func TestCheckpointIsDurable(t *testing.T) {
	c := newCheckpointed(t)
	c.interval = time.Hour
	c.reopen()
	for i := range 500 {
		c.put(fmt.Sprintf("key %d", i), "v")
	}
	must(t, c.checkpoint())
	c.put("later", "v")
	c.backend.Abandon()
	c.Store.Close()
	_ = c.backend.Close() // returns ErrAbandoned
	c.open()
	c.checkIndex()
	if c.Revision() != 501 || c.logged.FilterMessage("read the key index from its checkpoint").Len() != 1 {
		t.Errorf("revision %d, want 501 and a start from the checkpoint; log: %v", c.Revision(), c.logged.All())
	}
}

// TestCheckpointWithoutNewestChange writes a checkpoint after a restore that has raised the revision. Such a restore
// adds an entry at the new revision that changes no key, and the compaction deletes it. So the database has no entry at
// the newest revision.
func TestCheckpointWithoutNewestChange(t *testing.T) {
	c := newCheckpointed(t)
	c.put("a", "v")
	c.raise(1000)
	c.reopen()
	<-c.compactor.idle()
	c.checkpoints.stop()
	defer c.checkpoints.start()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must(t, c.checkpoints.write(ctx, zap.InfoLevel))
	c.reopened("")
	if c.Revision() != 1000 {
		t.Errorf("revision %d, want 1000", c.Revision())
	}
}

// TestLastCheckpoint checks that closing a store writes a checkpoint only if that makes the next start faster, and
// never leaves one on a disk that is full or fails.
func TestLastCheckpoint(t *testing.T) {
	c := newCheckpointed(t)
	exists := func() bool {
		_, err := os.Stat(c.checkpointPath())
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
		return err == nil
	}
	c.cfg.Checkpoints.LeastChanges = 10
	c.reopen()
	for range 9 {
		c.put("a", "v")
	}
	if c.reopen(); exists() {
		t.Error("Close wrote a checkpoint for 9 changes")
	}
	c.cfg.Checkpoints.Shares = diskWith(5 << 20)
	c.reopen()
	c.put("a", "v")
	if c.reopen(); exists() {
		t.Error("Close wrote a checkpoint to a full disk")
	}
	c.cfg.Checkpoints.Shares = nil
	disk := testfs.NewFaulty(vfs.OS{})
	c.cfg.Checkpoints.Files = disk
	c.reopen()
	for _, op := range []testfs.Op{testfs.OpWrite, testfs.OpSync, testfs.OpRename} {
		disk.Inject(testfs.Rule{Ops: op, Err: errors.New("the disk fails")})
		c.reopen()
		disk.Clear()
		if left, err := filepath.Glob(filepath.Join(filepath.Dir(c.checkpointPath()), "*")); err != nil || len(left) > 0 {
			t.Errorf("%v: the failed checkpoint left the files %v (%v)", op, left, err)
		}
	}
	c.reopen()
	if c.reopened(""); c.checkpoints.unread.Load() != 0 {
		t.Errorf("the next start has to read %d changes", c.checkpoints.unread.Load())
	}
}

// diskWith returns Checkpoints.Shares for a disk with the given free space.
func diskWith(free int64) func() reserve.Shares {
	return func() reserve.Shares { return reserve.Divide(free, reserve.Needs{}) }
}

func TestCheckpointOnSmallDisk(t *testing.T) {
	for free, fits := range map[int64]bool{20 << 20: true, reserve.Growth + 1000: false, 1 << 20: false} {
		c := newCheckpointed(t)
		c.cfg.Checkpoints.Always = true
		c.cfg.Checkpoints.Shares = diskWith(free)
		c.reopen()
		c.put(strings.Repeat("long", 500), "v")
		c.reopen()
		warned := c.logged.FilterMessageSnippet("could not write a checkpoint").Len() > 0
		if written := c.sums.unchecked.Load(); written != fits || warned == fits {
			t.Errorf("with %d bytes free, Close has written a checkpoint: %v, and has warned: %v", free, written, warned)
		}
	}
}

// With Always, one change is enough for a checkpoint, but an idle store or one in a foreign directory writes none.
func TestChecksumsAreSavedWhileRunning(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCheckpointed(t)
		var displaced atomic.Bool
		c.cfg.Checkpoints.Always = true
		c.cfg.Checkpoints.InPlace = func() error {
			if displaced.Load() {
				return errors.New("displaced")
			}
			return nil
		}
		c.reopen()
		for i, step := range []struct {
			puts      int
			displaced bool
			unread    int64
		}{{1, false, 0}, {1, true, 1}, {0, false, 0}} {
			displaced.Store(step.displaced)
			for range step.puts {
				c.put("a", "v")
			}
			time.Sleep(checkpointInterval + time.Second)
			if got := c.checkpoints.unread.Load(); got != step.unread {
				t.Errorf("step %d: %d changes have no saved checksum, want %d", i, got, step.unread)
			}
		}
		must(t, os.Remove(c.checkpointPath()))
		time.Sleep(10 * checkpointInterval)
		if _, err := os.Stat(c.checkpointPath()); err == nil {
			t.Error("an idle store has written a checkpoint")
		}
	})
}

// One slow checkpoint says nothing about the cost of the next, but a series of them does.
func TestChecksumsAreSavedAfterAStall(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCheckpointed(t)
		var stalls atomic.Int64
		c.cfg.Checkpoints.Always = true
		c.cfg.Checkpoints.Shares = func() reserve.Shares {
			if stalls.Add(-1) >= 0 {
				time.Sleep(30 * time.Second)
			}
			return reserve.Divide(1<<40, reserve.Needs{})
		}
		c.reopen()
		for i, step := range []struct{ stalls, unread int64 }{{1, 0}, {0, 0}, {1, 0}, {1, 0}, {0, 1}} {
			stalls.Store(step.stalls)
			c.put("a", "v")
			time.Sleep(2 * checkpointInterval)
			if got := c.checkpoints.unread.Load(); got != step.unread {
				t.Errorf("step %d: %d changes have no saved checksum, want %d", i, got, step.unread)
			}
		}
	})
}

// TestCheckpointsWhileRunning checks that a running store writes a checkpoint once a start would have to
// read many changes, and not before.
func TestCheckpointsWhileRunning(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newCheckpointed(t)
		c.cfg.Checkpoints.LeastChanges = 10
		c.reopen()
		for _, step := range []struct{ puts, written int }{{9, 0}, {1, 1}, {0, 1}, {9, 1}, {2, 2}} {
			for range step.puts {
				c.put("a", "v")
			}
			time.Sleep(checkpointInterval + time.Second)
			if got := c.logged.FilterMessage("wrote a checkpoint of the key index").Len(); got != step.written {
				t.Errorf("at revision %d: wrote %d checkpoints, want %d", c.Revision(), got, step.written)
			}
		}
		c.reopened("")
	})
}
