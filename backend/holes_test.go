package backend

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// historyRevisions is the last revision that withHistory writes.
const historyRevisions = 600

// withHistory returns a store with values of all sizes, and the deletions of most of them. Its disk has the given free
// space, and that of the holes.
func withHistory(t *testing.T, cfg Config, free int64) (b *Backend, deletions []Op) {
	cfg.FreeBytes = func(string) (int64, error) {
		if b == nil {
			return free, nil
		}
		return free + b.Sizes().Holes, nil
	}
	b = open(t, cfg)
	if !b.Sizes().MakesHoles {
		closeAndCheck(t, b)
		t.Skip("this file system has no holes")
	}
	random := rand.New(rand.NewPCG(1, 1))
	for i := 2; i <= historyRevisions; i++ {
		put(b, i, strings.Repeat("value", 1+random.IntN(1<<(4+random.IntN(12)))))
		if i%20 > 0 {
			deletions = append(deletions, Op{Bucket: schema.Key, Key: revKey(i), Delete: true})
		}
	}
	flush(t, b)
	return b, deletions
}

// deleteAll deletes revisions in several commits, so that the free pages are scattered.
func deleteAll(t *testing.T, b *Backend, deletions []Op) {
	for ; len(deletions) > 0; deletions = deletions[min(len(deletions), 50):] {
		background(t, b, deletions[:min(len(deletions), 50)])
	}
}

func TestHolesOnlyIfTheCopyNeedsThem(t *testing.T) {
	for name, c := range map[string]struct {
		free          int64
		keeps, cannot bool
		wantHoles     bool
		wantErr       error
	}{
		"the copy fits":             {free: 1 << 30},
		"it fits with holes":        {free: 1 << 20, wantHoles: true},
		"it does not fit with them": {free: 1 << 20, keeps: true, wantErr: ErrNoDiskSpace},
		"the file system has none":  {free: 1 << 20, cannot: true, wantErr: ErrNoDiskSpace},
	} {
		t.Run(name, func(t *testing.T) {
			holes := false
			step := func(name, _ string) { holes = holes || name == "hole" }
			b, deletions := withHistory(t, Config{step: step}, c.free)
			defer closeAndCheck(t, b)
			if c.keeps {
				deletions = deletions[:100]
			}
			deleteAll(t, b, deletions)
			b.sizes.makesHoles = !c.cannot
			want := dumpNow(t, b)
			_, err := b.Defrag(t.Context(), DefragOptions{})
			if holes != c.wantHoles || !errors.Is(err, c.wantErr) {
				t.Errorf("holes: %t, error: %v", holes, err)
			}
			if dumpNow(t, b) != want || b.Sizes().Holes != 0 {
				t.Errorf("the values have changed, or the file has holes: %+v", b.Sizes())
			}
		})
	}
}

// Between any two holes, the file is complete, whichever meta page a start finds valid. Commits reuse free pages
// meanwhile.
func TestBothMetaPagesSurviveHoles(t *testing.T) {
	var b *Backend
	var copies []string
	holes, next := 0, historyRevisions+1
	b, deletions := withHistory(t, Config{BatchInterval: time.Microsecond, step: func(name, _ string) {
		if name == "hole" {
			holes++
		}
		if name == "create" || (name == "hole" && (holes <= 2 || holes%8 == 0)) {
			copies = append(copies, copyOf(t, b.Path()))
			put(b, next, strings.Repeat("later", 2000))
			next++
		}
	}}, 1<<20)
	defer closeAndCheck(t, b)
	deleteAll(t, b, deletions)
	kept := dumpNow(t, b)
	_, err := b.Defrag(t.Context(), DefragOptions{})
	must(t, err)
	all := dumpNow(t, b)
	if len(copies) < 3 {
		t.Fatalf("only %d holes", holes)
	}
	for i, path := range copies {
		for meta := range 2 {
			data, err := os.ReadFile(path)
			must(t, err)
			clear(data[meta*os.Getpagesize():][:os.Getpagesize()])
			damaged := path + ".damaged"
			must(t, os.WriteFile(damaged, data, 0o600))
			restarted := open(t, Config{Path: damaged, NoSync: true, NoChecksums: true})
			if got := dumpNow(t, restarted); !strings.HasPrefix(got, kept) || !strings.HasPrefix(all, got) {
				t.Errorf("copy %d has wrong values without meta page %d", i, meta)
			}
			must(t, restarted.Close())
		}
	}
}

func TestHolesWaitForReaders(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b, deletions := withHistory(t, Config{}, 1<<20)
		defer closeAndCheck(t, b)
		old := b.View()
		want := dump(t, old)
		deleteAll(t, b, deletions)
		if _, err := b.Defrag(t.Context(), DefragOptions{}); !errors.Is(err, errPagesInUse) {
			t.Errorf("the defragmentation beside a reader: %v", err)
		}
		if dump(t, old) != want {
			t.Error("the reader has lost values")
		}

		time.AfterFunc(snapshotWait/2, old.Close)
		_, err := b.Defrag(t.Context(), DefragOptions{})
		must(t, err)
	})
}

// The holes of a defragmentation that has not ended are known after a restart, until commits have filled them.
func TestHolesAreNoRoomOnTheDisk(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	b, deletions := withHistory(t, Config{}, 1<<20)
	deleteAll(t, b, deletions)
	if _, err := b.Defrag(ctx, DefragOptions{Progress: func(string, int64, int64) { cancel() }}); err == nil {
		t.Fatal("the defragmentation was not canceled")
	}
	closeAndCheck(t, b)

	b = open(t, Config{Path: b.Path()})
	defer closeAndCheck(t, b)
	before := b.Sizes()
	if before.Holes < before.File/2 || max(before.FreeOnDisk(), b.ReusableOnDisk()) > before.File/20 {
		t.Errorf("%+v, of which %d are reusable on the disk", before, b.ReusableOnDisk())
	}
	for i := range 1000 {
		put(b, historyRevisions+1+i, strings.Repeat("v", 1000))
	}
	flush(t, b)
	if after := b.Sizes(); after.File != before.File || after.Holes > before.Holes-900_000 {
		t.Errorf("%+v before the writes, and %+v after them", before, after)
	}
}

// A damaged branch hides pages that are in use. They must not become holes, or nobody could rescue their values.
func TestNoHolesBelowADamagedBranch(t *testing.T) {
	b, _ := withHistory(t, Config{}, 1<<30)
	defer closeAndCheck(t, b)
	want := dumpNow(t, b)
	const countAt = 10 // in the header of a page
	at := int64(b.state.Load().shared.buckets[schema.Key].Root())*int64(os.Getpagesize()) + countAt
	count := make([]byte, 1)
	_, err := b.current.file.ReadAt(count, at)
	must(t, err)
	_, err = b.current.file.WriteAt([]byte{count[0] - 1}, at)
	must(t, err)
	if err := b.makeHoles(t.Context()); !errors.Is(err, ErrCorrupt) {
		t.Errorf("makeHoles: %v", err)
	}
	_, err = b.current.file.WriteAt(count, at)
	must(t, err)
	if dumpNow(t, b) != want {
		t.Error("values are lost")
	}
}

// Free pages still look like leaves. If a damaged branch names one of them, the number of unused pages stays the same.
func TestNoHolesIfABranchNamesAFreePage(t *testing.T) {
	b := open(t, Config{})
	defer closeAndCheck(t, b)
	if !b.Sizes().MakesHoles {
		t.Skip("this file system has no holes")
	}
	var deletions []Op
	for i := 2; i < 1000; i++ {
		put(b, i, strings.Repeat("v", 100))
		deletions = append(deletions, Op{Bucket: schema.Key, Key: revKey(i), Delete: true})
	}
	flush(t, b)
	background(t, b, deletions[:500])
	want, err := os.ReadFile(b.Path())
	must(t, err)

	const flagsAt, leafFlag, secondChildAt = 8, 2, 40 // in a page
	shared, pageSize := b.state.Load().shared, int64(os.Getpagesize())
	var freeLeaf int64
	must(t, shared.eachUnused(0, shared.tx.Size(), func(offset, length int64) error {
		for at := offset; at < offset+length; at += pageSize {
			if want[at+flagsAt] == leafFlag {
				freeLeaf = at / pageSize
			}
		}
		return nil
	}))
	at := int64(shared.buckets[schema.Key].Root())*pageSize + secondChildAt
	child := want[at:][:8]
	_, err = b.current.file.WriteAt(binary.LittleEndian.AppendUint64(nil, uint64(freeLeaf)), at)
	must(t, err)
	if err := b.makeHoles(t.Context()); !errors.Is(err, ErrCorrupt) {
		t.Errorf("makeHoles: %v", err)
	}
	got, err := os.ReadFile(b.Path())
	must(t, err)
	hidden := int64(binary.LittleEndian.Uint64(child)) * pageSize
	if string(got[hidden:][:pageSize]) != string(want[hidden:][:pageSize]) {
		t.Error("the hidden leaf is lost")
	}
	_, err = b.current.file.WriteAt(child, at)
	must(t, err)
}

// A large value fits neither into the scattered free pages nor on the disk. Holes are the cure for its commit.
func TestHolesWhileACommitLacksSpace(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const large = historyRevisions + 1
		hasRoom := false
		b, deletions := withHistory(t, Config{
			step: func(name, _ string) {
				if name == "hole" {
					hasRoom = true
				}
			},
			commit: func(tx *bolt.Tx) error {
				if !hasRoom && tx.Bucket(schema.Key.Bytes()).Get(revKey(large)) != nil {
					time.Sleep(time.Second) // so the next attempt has to wait
					return syscall.ENOSPC
				}
				return tx.Commit()
			},
		}, 1<<20)
		defer closeAndCheck(t, b)
		deleteAll(t, b, deletions)
		put(b, large, strings.Repeat("v", 1<<20))
		want := dumpNow(t, b)
		time.Sleep(2 * time.Second)
		if !errors.Is(b.Err(), syscall.ENOSPC) {
			t.Fatalf("the commit: %v", b.Err())
		}
		_, err := b.Defrag(t.Context(), DefragOptions{})
		must(t, err)
		flush(t, b)
		if dumpNow(t, b) != want {
			t.Error("the values have changed")
		}
	})
}
