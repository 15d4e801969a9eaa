package backend

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

const never = time.Hour // a batch interval that does not pass during a test

func TestVisibleBeforeDurable(t *testing.T) {
	b := open(t, Config{BatchInterval: never})
	defer closeAndCheck(t, b)
	before := b.View()
	defer before.Close()
	e := b.Begin()
	e.Append(revKey(2), []byte("two"))
	during := b.View()
	defer during.Close()
	e.Append(subKey(2, 1), []byte("two-one"))
	e.Commit(9, 3)
	after := b.View()
	defer after.Close()
	for _, c := range []struct {
		v    *View
		want string
	}{{before, ""}, {during, "2.0=two "}, {after, "2.0=two 2.1=two-one "}} {
		if got := dump(t, c.v); got != c.want {
			t.Errorf("view: %q, want %q", got, c.want)
		}
	}
	if got := string(after.Get(subKey(2, 1))); got != "two-one" {
		t.Errorf("Get returned %q, want two-one", got)
	}
	if after.Get(subKey(2, 2)) != nil || during.Get(subKey(2, 1)) != nil {
		t.Error("Get found a revision that the view should not contain")
	}
	if i, _ := b.Durable(); i != 0 {
		t.Errorf("the durable index is %d before the first commit, want 0", i)
	}
	flush(t, b)
	if i, term := b.Durable(); i != 9 || term != 3 {
		t.Errorf("the durable position is %d/%d, want 9/3", i, term)
	}
	// The old view must not change when its revisions have moved from memory to the file.
	if got := dump(t, during); got != "2.0=two " {
		t.Errorf("the old view changed to: %q", got)
	}
	if got := dumpNow(t, b); got != "2.0=two 2.1=two-one " {
		t.Errorf("a view of the file contains %q", got)
	}
}

// TestCrashEndsAtAnEntry copies the file at many moments, as a crash would leave it. Each copy must
// contain exactly the effects of the entries up to its applied index.
func TestCrashEndsAtAnEntry(t *testing.T) {
	b := open(t, Config{BatchLimit: 7, NoSync: true})
	defer closeAndCheck(t, b)
	lease := []byte("lease-1")
	var crashes []string
	rev := 1
	for index := 1; index <= 200; index++ {
		e := b.Begin()
		for sub := range index % 5 {
			e.Append(subKey(rev+1, sub), []byte("v"))
		}
		if index%5 > 0 {
			rev++
		}
		e.Put(schema.Lease, lease, schema.Uint64(uint64(index)))
		e.Commit(uint64(index), 1)
		if index%20 == 0 {
			flush(t, b) // so that no write is in progress during the copy
			put := b.Begin()
			put.Put(schema.Lease, lease, []byte("unsealed"))
			crashes = append(crashes, copyOf(t, b.cfg.Path))
			put.Put(schema.Lease, lease, schema.Uint64(uint64(index)))
			put.Commit(0, 0)
		}
	}
	for i, path := range crashes {
		c := open(t, Config{Path: path})
		index, _ := c.Durable()
		if index != uint64(20*(i+1)) {
			t.Errorf("copy %d has applied index %d", i, index)
		}
		want := 0
		for n := 1; n <= int(index); n++ {
			want += n % 5
		}
		got := 0
		v := c.View()
		must(t, v.Scan(nil, nil, func(_, _ []byte) error { got++; return nil }))
		must(t, v.ScanBucket(schema.Lease, nil, nil, func(k, val []byte) error {
			if string(k) != string(lease) || string(val) != string(schema.Uint64(index)) {
				t.Errorf("copy %d: lease %q is %x at applied index %d", i, k, val, index)
			}
			return nil
		}))
		v.Close()
		if got != want {
			t.Errorf("copy %d: %d revisions at applied index %d, want %d", i, got, index, want)
		}
		closeAndCheck(t, c)
	}
}

func TestReopen(t *testing.T) {
	b := open(t, Config{BatchInterval: never})
	put(b, 2, "a")
	e := b.Begin()
	e.Put(schema.Upkeep, []byte("k"), []byte("v"))
	e.Delete(schema.Members, []byte("absent"))
	e.Append(revKey(3), nil)
	e.Commit(7, 2)
	closeAndCheck(t, b) // commits the pending entries
	b = open(t, Config{Path: b.cfg.Path})
	defer closeAndCheck(t, b)
	if i, term := b.Durable(); i != 7 || term != 2 {
		t.Errorf("the applied position is %d/%d after reopening, want 7/2", i, term)
	}
	if got := dumpNow(t, b); got != "2.0=a 3.0= " {
		t.Errorf("the reopened store contains %q", got)
	}
	v := b.View()
	defer v.Close()
	if v.Get(revKey(3)) == nil || v.Get(revKey(4)) != nil {
		t.Error("a revision with an empty value must be found, and a missing one must not")
	}
	defer func() {
		if recover() == nil {
			t.Error("Append accepted a revision that is not greater than the last one in the file")
		}
	}()
	e = b.Begin()
	defer e.Commit(0, 0)
	e.Append(revKey(3), nil)
}

func TestSizesOfFreshStore(t *testing.T) {
	b := open(t, Config{})
	defer closeAndCheck(t, b)
	for i := range 20 {
		e := b.Begin()
		e.Put(schema.Members, []byte("8e9e05c52164694d"), []byte(`{"id":10276657743932975437}`))
		e.Commit(uint64(i+1), 1)
		flush(t, b)
	}
	// These are the sizes that etcd 3.7.3 reports for a new store.
	if s, page := b.Sizes(), int64(os.Getpagesize()); s.File != 5*page || s.InUse != 4*page {
		t.Errorf("file %d, in use %d; want 5 and 4 pages", s.File, s.InUse)
	}
}

func TestQuotaCountsPending(t *testing.T) {
	b := open(t, Config{BatchInterval: never})
	defer closeAndCheck(t, b)
	before := b.QuotaBytes()
	e := b.Begin()
	e.Append(revKey(2), make([]byte, 1<<20))
	e.Commit(1, 1)
	if got := b.QuotaBytes(); got < 1<<20 {
		t.Errorf("quota size %d after writing 1 MiB, %d before", got, before)
	}
	if s := b.Sizes(); s.Pending < 1<<20 {
		t.Errorf("%d bytes are pending, want at least 1 MiB", s.Pending)
	}
	flush(t, b)
	if s := b.Sizes(); s.Pending != 0 || s.File < 1<<20 {
		t.Errorf("sizes after the commit: %+v", s)
	}
}

func TestBackgroundDeletes(t *testing.T) {
	b := open(t, Config{BatchInterval: never})
	defer closeAndCheck(t, b)
	for i := 2; i < 10; i++ {
		put(b, i, "v")
	}
	flush(t, b)
	old := b.View()
	defer old.Close()
	put(b, 10, "pending")
	ctx := context.Background()
	worked, err := b.Background(ctx, []Op{
		{Bucket: schema.Key, Key: revKey(2), Delete: true}, {Bucket: schema.Key, Key: revKey(5), Delete: true},
		{Bucket: schema.Meta, Key: []byte(schema.MetaFinishedCompaction), Value: revKey(5)},
	})
	must(t, err)
	if worked <= 0 {
		t.Errorf("Background reported a processor time of %v", worked)
	}
	if got, want := dumpNow(t, b), "3.0=v 4.0=v 6.0=v 7.0=v 8.0=v 9.0=v 10.0=pending "; got != want {
		t.Errorf("the store contains %q, want %q", got, want)
	}
	if old.Get(revKey(5)) == nil {
		t.Error("the deletion is visible in an older view")
	}
	if i, _ := b.Durable(); i != 9 {
		t.Errorf("a background write moved the applied index to %d", i)
	}
	if _, err := b.Background(ctx, []Op{{Bucket: schema.Meta}}); err == nil {
		t.Error("Background accepted an empty key")
	}
}

func TestAfterClose(t *testing.T) {
	b := open(t, Config{})
	put(b, 2, "v")
	closeAndCheck(t, b)
	ctx := context.Background()
	_, errHash := b.Hash(ctx)
	_, errSnap := b.Snapshot(ctx)
	_, errDefrag := b.Defrag(ctx, DefragOptions{})
	_, errBackground := b.Background(ctx, nil)
	for name, err := range map[string]error{
		"flush": b.Flush(ctx), "background": errBackground, "close": b.Close(), "hash": errHash,
		"snapshot": errSnap, "defrag": errDefrag, "replace": b.Replace(ctx, "x"),
	} {
		if !errors.Is(err, ErrClosed) {
			t.Errorf("%s: %v", name, err)
		}
	}
	v := b.View()
	if v.Err() != ErrClosed || v.Get(revKey(2)) != nil {
		t.Error("a view taken after Close finds a key or has no error")
	}
	v.Close()
	put(b, 3, "dropped") // must not block
}

func TestLockedByAnother(t *testing.T) {
	b := open(t, Config{})
	defer closeAndCheck(t, b)
	_, err := Open(Config{Path: b.cfg.Path})
	var locked *LockedError
	if !errors.As(err, &locked) || !errors.Is(err, ErrLocked) {
		t.Fatalf("opening a locked file: %v, want a *LockedError", err)
	}
	if locked.PID != os.Getpid() {
		t.Errorf("the lock is held by process %d, want %d: %v", locked.PID, os.Getpid(), err)
	}
	if _, err := OpenFile(t.Context(), b.cfg.Path); !errors.Is(err, ErrLocked) {
		t.Errorf("OpenFile of a locked file: %v, want ErrLocked", err)
	}
}

// TestLeftoversBelongToTheHolder checks that the copy of a running defragmentation survives when a
// second process tries to open the database, and is removed at the next start after the first
// process has ended.
func TestLeftoversBelongToTheHolder(t *testing.T) {
	b := open(t, Config{})
	copied := b.cfg.Path + dbfile.TempInfix + "1"
	must(t, os.WriteFile(copied, nil, 0o600))
	if _, err := Open(Config{Path: b.cfg.Path}); !errors.Is(err, ErrLocked) {
		t.Fatal(err)
	}
	if _, err := os.Stat(copied); err != nil {
		t.Errorf("removed by a process without the lock: %v", err)
	}
	closeAndCheck(t, b)
	closeAndCheck(t, open(t, Config{Path: b.cfg.Path}))
	if _, err := os.Stat(copied); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("not removed by the process that holds the lock: %v", err)
	}
}

// TestBracketsInPath checks that leftovers are found in a directory whose name looks like a pattern.
func TestBracketsInPath(t *testing.T) {
	for _, name := range []string{"a[1]", "a[b"} {
		path := filepath.Join(t.TempDir(), name, "db")
		must(t, os.Mkdir(filepath.Dir(path), 0o700))
		copied := path + dbfile.TempInfix + "1"
		must(t, os.WriteFile(copied, nil, 0o600))
		closeAndCheck(t, open(t, Config{Path: path}))
		if _, err := os.Stat(copied); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s was not removed: %v", copied, err)
		}
	}
}

// TestUnfinishedSeal checks that a start removes the seal that an interrupted Close was writing.
func TestUnfinishedSeal(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	unfinished := path + dbfile.TempInfix + "seal"
	must(t, os.WriteFile(unfinished, nil, 0o600))
	b := open(t, Config{Path: path})
	if _, err := os.Stat(unfinished); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("%s was not removed: %v", unfinished, err)
	}
	closeAndCheck(t, b)
}

// TestCloseInTheMiddleOfAnEntry checks that Close keeps the sealed entries and discards the incomplete one.
func TestCloseInTheMiddleOfAnEntry(t *testing.T) {
	b := open(t, Config{BatchInterval: never})
	put(b, 2, "sealed")
	e := b.Begin()
	e.Append(revKey(3), []byte("unsealed"))
	e.Put(schema.Lease, []byte("unsealed"), nil)
	closeAndCheck(t, b)
	e.Commit(3, 1)
	b = open(t, Config{Path: b.cfg.Path})
	defer closeAndCheck(t, b)
	if got := dumpNow(t, b); got != "2.0=sealed " {
		t.Errorf("the store contains %q, want only the sealed revision", got)
	}
	v := b.View()
	defer v.Close()
	must(t, v.ScanBucket(schema.Lease, nil, nil, func(k, _ []byte) error { t.Errorf("the unsealed lease %q was committed", k); return nil }))
	if i, _ := b.Durable(); i != 2 {
		t.Errorf("the durable index is %d, want 2", i)
	}
}
