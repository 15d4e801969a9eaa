package backend

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// save writes a snapshot to a file in a temporary directory and returns its path.
func save(t *testing.T, b *Backend) string {
	t.Helper()
	s, err := b.Snapshot(context.Background())
	must(t, err)
	defer s.Close()
	var buf bytes.Buffer
	n, err := s.WriteTo(&buf)
	must(t, err)
	if n != s.Size() || int64(buf.Len()) != n {
		t.Errorf("the snapshot has %d bytes, but WriteTo wrote %d", s.Size(), n)
	}
	path := filepath.Join(t.TempDir(), "snapshot")
	must(t, os.WriteFile(path, buf.Bytes(), 0o600))
	return path
}

func TestSnapshotIsOneMoment(t *testing.T) {
	b := open(t, Config{BatchInterval: never})
	defer closeAndCheck(t, b)
	put(b, 2, "pending when taken")
	s, err := b.Snapshot(context.Background())
	must(t, err)
	for i := 3; i < 500; i++ { // these commits reuse pages
		put(b, i, "later")
		if i%50 == 0 {
			flush(t, b)
		}
	}
	if index, term := s.Applied(); index != 2 || term != 1 {
		t.Errorf("the snapshot has the applied position %d/%d, want 2/1", index, term)
	}
	path := filepath.Join(t.TempDir(), "snapshot")
	f, err := os.Create(path)
	must(t, err)
	_, err = s.WriteTo(f)
	must(t, err)
	must(t, f.Close())
	must(t, s.Close())
	must(t, s.Close())
	checkFile(t, path)
	c := open(t, Config{Path: path})
	defer closeAndCheck(t, c)
	if got := dumpNow(t, c); got != "2.0=pending when taken " {
		t.Errorf("the snapshot contains %q", got)
	}
}

func TestReplace(t *testing.T) { virtual.Test(t, testReplace) }

func testReplace(t *testing.T) {
	leader := open(t, Config{})
	put(leader, 2, "leader two")
	put(leader, 3, "leader three")
	snapshot := save(t, leader)
	closeAndCheck(t, leader)

	b := open(t, Config{BatchInterval: never})
	put(b, 2, "two")
	flush(t, b)
	put(b, 5, "pending")
	old := b.View()
	waiter := make(chan error)
	gate := make(chan struct{})
	hold := make(chan struct{})
	go func() { // blocks the committer, so that the next two calls are queued
		waiter <- b.pipeline.exclusively(context.Background(), func() error { close(gate); <-hold; return nil })
	}()
	<-gate
	flushed := make(chan error)
	go func() { flushed <- b.Flush(context.Background()) }()
	replaced := make(chan error)
	go func() { replaced <- b.Replace(context.Background(), snapshot) }()
	synctest.Wait() // both calls are queued now
	close(hold)
	must(t, <-waiter)
	must(t, <-replaced)
	if err := <-flushed; !errors.Is(err, ErrReplaced) {
		t.Errorf("flush of the dropped batch: %v", err)
	}
	if i, _ := b.Durable(); i != 3 {
		t.Errorf("the durable index is %d, want 3", i)
	}
	if got := dump(t, old); got != "2.0=two 5.0=pending " {
		t.Errorf("the old view contains %q", got)
	}
	old.Close()
	// The old state contained revision 5. It was dropped, so revision 4 must be accepted now.
	put(b, 4, "goes on")
	if got := dumpNow(t, b); got != "2.0=leader two 3.0=leader three 4.0=goes on " {
		t.Errorf("the new view contains %q", got)
	}
	closeAndCheck(t, b)
	if _, err := os.Stat(snapshot); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the new file was not moved: %v", err)
	}
}

func TestReplaceRefusesDamage(t *testing.T) {
	b := open(t, Config{})
	defer closeAndCheck(t, b)
	put(b, 2, "two")
	flush(t, b)
	bad := filepath.Join(t.TempDir(), "bad")
	must(t, os.WriteFile(bad, bytes.Repeat([]byte("nonsense"), 4096), 0o600))
	if err := b.Replace(context.Background(), bad); !errors.Is(err, ErrCorrupt) {
		t.Errorf("Replace with a damaged file: %v, want ErrCorrupt", err)
	}
	put(b, 3, "three")
	if got := dumpNow(t, b); got != "2.0=two 3.0=three " {
		t.Errorf("the store contains %q", got)
	}
}

// TestReplaceEndsDefrag checks that Replace, and therefore a state transfer, does not wait for a
// running defragmentation.
func TestReplaceEndsDefrag(t *testing.T) { virtual.Test(t, testReplaceEndsDefrag) }

func testReplaceEndsDefrag(t *testing.T) {
	leader := open(t, Config{})
	put(leader, 2, "leader")
	snapshot := save(t, leader)
	closeAndCheck(t, leader)
	b := open(t, Config{})
	put(b, 2, "two")
	flush(t, b)
	// The defragmentation reaches its last step and then waits for the committer.
	gate, hold := make(chan struct{}), make(chan struct{})
	held := make(chan error)
	go func() {
		held <- b.pipeline.exclusively(context.Background(), func() error { close(gate); <-hold; return nil })
	}()
	<-gate
	ended, replaced := make(chan error), make(chan error)
	go func() {
		_, err := b.Defrag(context.Background(), DefragOptions{})
		ended <- err
	}()
	synctest.Wait()
	go func() { replaced <- b.Replace(context.Background(), snapshot) }()
	if err := <-ended; !errors.Is(err, ErrReplaced) {
		t.Errorf("Defrag: %v, want ErrReplaced", err)
	}
	close(hold)
	must(t, <-held)
	must(t, <-replaced)
	if got := dumpNow(t, b); got != "2.0=leader " {
		t.Errorf("the store contains %q, want the state of the leader", got)
	}
	closeAndCheck(t, b)
}

// TestFullDisk checks that reads continue while commits fail, and that nothing is lost.
func TestFullDisk(t *testing.T) {
	var full chan struct{}
	fails := make(chan error, 1)
	cfg := Config{BatchInterval: time.Millisecond}
	cfg.BeforeCommit = func(int64) error {
		select {
		case err := <-fails:
			close(full)
			return &os.PathError{Op: "write", Path: "db", Err: err}
		default:
			return nil
		}
	}
	b := open(t, cfg)
	full = make(chan struct{})
	fails <- syscall.ENOSPC
	put(b, 2, "two")
	<-full
	if got := dumpNow(t, b); got != "2.0=two " {
		t.Errorf("the store contains %q while the disk is full", got)
	}
	flush(t, b)
	must(t, b.Err())
	closeAndCheck(t, b)
	b = open(t, Config{Path: b.cfg.Path})
	defer closeAndCheck(t, b)
	if got := dumpNow(t, b); got != "2.0=two " {
		t.Errorf("the reopened store contains %q", got)
	}
}

// TestUnsyncedMetaPage lets a commit fail after its transaction has reached the file. No further
// commit may follow: it would overwrite pages of the previous state, which readers still use and
// which a crash may bring back.
func TestUnsyncedMetaPage(t *testing.T) {
	fail := make(chan struct{}, 1)
	b := open(t, Config{BatchInterval: time.Millisecond, commit: func(tx *bolt.Tx) error {
		err := tx.Commit()
		select {
		case <-fail:
			return &os.PathError{Op: "fdatasync", Path: "db", Err: syscall.EIO}
		default:
			return err
		}
	}})
	put(b, 2, "two")
	flush(t, b)
	fail <- struct{}{}
	put(b, 3, "three")
	if err := b.Flush(t.Context()); !errors.Is(err, syscall.EIO) {
		t.Errorf("Flush: %v, want EIO", err)
	}
	select {
	case <-b.Failed():
	default:
		t.Error("commits continue after the failure")
	}
	if got := dumpNow(t, b); got != "2.0=two 3.0=three " {
		t.Errorf("the store contains %q", got)
	}
	if err := b.Close(); !errors.Is(err, syscall.EIO) {
		t.Errorf("Close: %v, want EIO", err)
	}
	checkFile(t, b.cfg.Path)
}

// TestDefragEndsWithTheFile checks that a running defragmentation does not replace a file that was
// abandoned or whose commits have failed permanently. Such a file must stay as the last commit left it.
func TestDefragEndsWithTheFile(t *testing.T) {
	var b *Backend
	cfg := Config{syncDir: afterOpen(syscall.EIO)}
	cfg.step = func(name, _ string) {
		if name == "sync" {
			b.Abandon()
		}
	}
	b = open(t, cfg)
	put(b, 2, "two")
	flush(t, b)
	before, err := os.Stat(b.cfg.Path)
	must(t, err)
	if _, err := b.Defrag(t.Context(), DefragOptions{}); !errors.Is(err, ErrAbandoned) {
		t.Errorf("Defrag: %v, want ErrAbandoned", err)
	}
	after, err := os.Stat(b.cfg.Path)
	must(t, err)
	if !os.SameFile(before, after) {
		t.Error("the file was replaced")
	}
	if err := b.Close(); !errors.Is(err, ErrAbandoned) {
		t.Errorf("Close: %v, want ErrAbandoned", err)
	}
	checkFile(t, b.cfg.Path)
}

// TestReplacedFileMayReturn lets the sync of the directory fail after the file was replaced. A power failure can then
// bring the old file back, so it must stay complete even when it is closed. The log must also keep the entries that the
// old file lacks.
func TestReplacedFileMayReturn(t *testing.T) {
	for name, replace := range map[string]func(*Backend) error{
		"defragmentation": func(b *Backend) error { _, err := b.Defrag(t.Context(), DefragOptions{}); return err },
		"state transfer": func(b *Backend) error {
			leader := open(t, Config{})
			put(leader, 2, "leader two")
			put(leader, 99, "leader ninety-nine")
			snapshot := save(t, leader)
			closeAndCheck(t, leader)
			return b.Replace(t.Context(), snapshot)
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := open(t, Config{syncDir: afterOpen(syscall.EIO)})
			for i := range 12 { // the space of larger files is freed step by step
				put(b, 2+i, strings.Repeat("x", 1<<20))
			}
			flush(t, b)
			before, _ := b.Durable()
			old := observe(t, b)
			defer old.Close()
			if err := replace(b); !errors.Is(err, syscall.EIO) {
				t.Errorf("%v, want EIO", err)
			}
			if index, _ := b.Durable(); index != before {
				t.Errorf("the durable index changed from %d to %d", before, index)
			}
			for openFiles(b) > 1 { // Close would end a truncation before its first step
				time.Sleep(time.Millisecond)
			}
			if err := b.Close(); !errors.Is(err, syscall.EIO) {
				t.Errorf("Close: %v, want EIO", err)
			}
			returned := filepath.Join(t.TempDir(), "db")
			content, err := io.ReadAll(old)
			must(t, errors.Join(err, os.WriteFile(returned, content, 0o600)))
			again := open(t, Config{Path: returned})
			defer closeAndCheck(t, again)
			if index, _ := again.Durable(); index != before {
				t.Errorf("the old file is applied up to %d, want %d", index, before)
			}
		})
	}
}

func openFiles(b *Backend) int {
	b.reaper.mu.Lock()
	defer b.reaper.mu.Unlock()
	return b.reaper.mu.open
}

// TestOpenSyncsDirectory checks that a store does not rely on a file whose name may not survive a power failure.
func TestOpenSyncsDirectory(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	closeAndCheck(t, open(t, Config{Path: path}))
	fails := func(string) error { return syscall.EIO }
	if _, err := Open(Config{Path: path, syncDir: fails}); !errors.Is(err, syscall.EIO) {
		t.Errorf("Open: %v, want EIO", err)
	}
	closeAndCheck(t, open(t, Config{Path: path}))
}

// The result of CheckReceived must not vouch for another file, or for later writes, even if the meta pages are equal.
func TestReplaceChecksWhatWasNotChecked(t *testing.T) {
	sender := holed(t, Config{NoSync: true}, 100)
	want, root := dumpNow(t, sender), sender.state.Load().shared.buckets[schema.Key].Root()
	closeAndCheck(t, sender)
	damaged, err := os.ReadFile(sender.Path())
	must(t, err)
	damaged[int(root)*dbfile.NewPageBytes]++ // the ID in the header of the page

	b := open(t, Config{NoSync: true})
	defer closeAndCheck(t, b)
	longAgo := time.Unix(1e9, 0)
	receive := func() string {
		path := copyOf(t, sender.Path())
		must(t, errors.Join(os.Chtimes(path, longAgo, longAgo), b.CheckReceived(t.Context(), path)))
		return path
	}
	other, written := receive(), receive()
	must(t, errors.Join(os.WriteFile(other, damaged, 0o600), os.Chtimes(other, longAgo, longAgo)))
	must(t, os.WriteFile(written, damaged, 0o600))
	checked := b.received.Load()
	for _, path := range []string{other, written} {
		b.received.Store(checked)
		if err := b.Replace(t.Context(), path); !errors.Is(err, ErrCorrupt) || checked.WalkOf(path) != nil {
			t.Fatalf("Replace relies on the check, and returns %v", err)
		}
	}
	sound := receive()
	if b.received.Load().WalkOf(sound) == nil {
		t.Error("an unchanged file would be checked twice")
	}
	if must(t, b.Replace(t.Context(), sound)); dumpNow(t, b) != want {
		t.Error("the content differs from that of the sender")
	}
}
