package index

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// reloaded writes the index to a checkpoint and loads it again.
func reloaded(t testing.TB, x *Index) *Index {
	t.Helper()
	var file bytes.Buffer
	want := Checkpoint{ID: [16]byte{1, 2, 3}, Revision: 1 << 40, Compacted: -1}
	if _, err := x.WriteCheckpoint(&file, want, noRest); err != nil {
		t.Fatal(err)
	}
	f, err := OpenCheckpoint(bytes.NewReader(file.Bytes()), int64(file.Len()))
	if err != nil {
		t.Fatal(err)
	}
	if f.Checkpoint != want {
		t.Errorf("the checkpoint is %+v, want %+v", f.Checkpoint, want)
	}
	loaded, err := f.Load()
	if err != nil {
		t.Fatal(err)
	}
	return loaded
}

// TestPackedOrNot applies the same random operations to two indexes and compares their results. One never has packed
// leaves. The other is regularly reloaded and packed, so that operations meet both kinds of leaves.
func TestPackedOrNot(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	plain, packed := New(), New()
	same := func(what string, a, b any) {
		t.Helper()
		if fmt.Sprint(a) != fmt.Sprint(b) {
			t.Fatalf("%s: %.300v, want %.300v", what, fmt.Sprint(b), fmt.Sprint(a))
		}
	}
	key := func() []byte {
		return fmt.Appendf(nil, "%s%d", strings.Repeat("directory/", random.IntN(3)), random.IntN(3000))
	}
	floor, end := int64(0), int64(30_000)
	if testing.Short() || virtual.RaceDetector {
		end = 10_000
	}
	for main := int64(2); main < end; main++ {
		rev := revision.Revision{Main: main, Sub: random.Int64N(3)}
		if k := key(); random.IntN(3) == 0 {
			_, a := plain.Delete(string(k), rev, 0)
			_, b := packed.Delete(string(k), rev, 0)
			same("delete", a, b)
		} else {
			lease := max(0, random.Int64N(5)-3) << random.IntN(60)
			a, b, c := plain.Put(k, rev, lease, noBytes)
			d, e, f := packed.Put(k, rev, lease, noBytes)
			same("put", []int64{a, b, c}, []int64{d, e, f})
		}
		if main%1000 == 0 {
			packed = reloaded(t, packed)
		}
		if main%700 == 0 {
			if err := packed.Pack(noRest); err != nil {
				t.Fatal(err)
			}
		}
		if main%3000 == 500 {
			floor = main - random.Int64N(2000)*random.Int64N(2)
			a, _ := plain.Compact(floor, noRest)
			b, _ := packed.Compact(floor, noRest)
			same("compaction", sorted(a), sorted(b))
			same("compaction", []int{a.Keys, a.Removed}, []int{b.Keys, b.Removed})
			check(t, packed)
		}
		if main%100 == 0 {
			at := floor + random.Int64N(main-floor+1)
			from := NewSpan(key(), []byte{0})
			same("count", plain.Count(from, at), packed.Count(from, at))
			a, b := from, from
			same("range", plain.Collect(nil, &a, at, 50), packed.Collect(nil, &b, at, 50))
			c, _, _ := plain.Live(at, main, noRest)
			d, _, _ := packed.Live(at, main, noRest)
			same("live", sorted(c), sorted(d))
			a, b = from, from
			e, _ := plain.Histories(nil, &a, at, main, 50, 5)
			f, _ := packed.Histories(nil, &b, at, main, 50, 5)
			same("histories", e, f)
		}
	}
	// A read unpacks only the leaf that it needs.
	packed = reloaded(t, plain)
	packed.Get([]byte("7"), floor)
	if open := unpackedLeaves(packed); open != 1 {
		t.Errorf("%d leaves are unpacked after one read", open)
	}
	var a, b strings.Builder
	dump(&a, plain)
	dump(&b, packed)
	same("all", a.String(), b.String())
}

func unpackedLeaves(x *Index) (open int) {
	x.tree.leaves.Ascend(func(s slot) bool {
		if s.leaf.packed.Load() == nil {
			open++
		}
		return true
	})
	return open
}

// TestMemoryFollowsUse checks which leaves are packed. Loading, compacting and writing the whole index must leave it
// packed. Leaves that requests have unpacked must be packed again once they are no longer used.
func TestMemoryFollowsUse(t *testing.T) {
	const keys, rounds = 90 * builtItems, 3
	loader := NewLoader()
	for main := int64(2); main < 2+keys*rounds; main++ {
		n := main % keys
		loader.Add(&Record{Key: fmt.Appendf(nil, "%05d", n), Hash: uint64(n), Rev: revision.Revision{Main: main}, Created: 2, Version: 1})
	}
	x := Build(loader)
	step := func(what string, want int, do func() error) {
		t.Helper()
		if err := do(); err != nil {
			t.Fatal(err)
		}
		if open := unpackedLeaves(x); open != want {
			t.Errorf("%d leaves are unpacked after %s, want %d", open, what, want)
		}
	}
	leaves := x.tree.leaves.Len()
	step("loading", 0, func() error { return nil })
	step("a compaction", 0, func() error {
		kept, err := x.Compact(keys*(rounds-1), noRest)
		if err == nil && kept.Revisions.Len() != keys {
			t.Errorf("the compaction keeps %d revisions", kept.Revisions.Len())
		}
		return err
	})
	step("a read of all keys", leaves, func() error {
		for span := (Span{unbounded: true}); !span.Done(); {
			x.Collect(nil, &span, keys*rounds, keys)
		}
		return nil
	})
	step("a checkpoint", leaves, func() error { _, err := x.WriteCheckpoint(io.Discard, Checkpoint{}, noRest); return err })
	step("packing right after the read", leaves, func() error { return x.Pack(noRest) })
	step("a put, and packing again", 1, func() error {
		x.Put([]byte("00000"), revision.Revision{Main: 1 << 20}, 0, noBytes)
		return x.Pack(noRest)
	})
	step("packing once more", 0, func() error { return x.Pack(noRest) })
	newest, err := x.WriteCheckpoint(io.Discard, Checkpoint{}, noRest)
	if err != nil || newest != 1<<20 {
		t.Errorf("the newest change outside earlier checkpoints is %d (%v)", newest, err)
	}
	check(t, x)
}

// TestLeavesShrink checks that few leaves remain when a compaction removes most keys.
func TestLeavesShrink(t *testing.T) {
	x := New()
	for i := range 10_000 {
		x.Put(fmt.Appendf(nil, "%05d", i), revision.Revision{Main: 2, Sub: int64(i)}, 0, noBytes)
	}
	full := x.tree.leaves.Len()
	if full > 10_000/leafItems+1 {
		t.Errorf("keys in order fill %d leaves", full)
	}
	for i := range 10_000 {
		if i%50 != 0 {
			x.Delete(fmt.Sprintf("%05d", i), revision.Revision{Main: 3, Sub: int64(i)}, 0)
		}
	}
	if _, err := x.Compact(4, noRest); err != nil {
		t.Fatal(err)
	}
	check(t, x)
	if x.Len() != 200 || x.tree.leaves.Len() > 5 {
		t.Errorf("%d keys are in %d leaves", x.Len(), x.tree.leaves.Len())
	}
}

// Names that begin with a reversed time arrive in descending order, alone or in ascending groups.
func TestDescendingKeysShareLeaves(t *testing.T) {
	for group := 1; group <= 3; group++ {
		for before := leafItems - group; before <= leafItems; before++ {
			x := New()
			for i := range before {
				x.Put(fmt.Appendf(nil, "a%04d", i), revision.Revision{Main: 2, Sub: int64(i)}, 0, noBytes)
			}
			for i := range 1000 {
				key := fmt.Appendf(nil, "b%04d/%d", 1000-i/group, i%group)
				x.Put(key, revision.Revision{Main: 3, Sub: int64(i)}, 0, noBytes)
			}
			check(t, x)
			if leaves := x.tree.leaves.Len(); leaves > 3*x.Len()/leafItems {
				t.Errorf("groups of %d after %d keys: %d keys are in %d leaves", group, before, x.Len(), leaves)
			}
		}
	}
}

// A leaf with very many changes is not packed while the index is built. Its keys must be found, too.
func TestBuiltLeafWithManyChanges(t *testing.T) {
	const newest = 2 * mostPackedChanges
	l := NewLoader()
	for i := range int64(newest) {
		l.Add(&Record{Key: []byte("a"), Rev: revision.Revision{Main: i + 1}, Created: 1, Version: i + 1})
	}
	x := Build(l)
	packed := x.tree.slotOf("a").leaf.packed.Load() != nil
	if _, ok := x.Get([]byte("a"), newest); !ok || packed {
		t.Error("the key was not found in an unpacked leaf")
	}
}

// FuzzPacked checks that parsing either rejects arbitrary data or returns keys that can be packed again.
func FuzzPacked(f *testing.F) {
	e := &entry{}
	e.put(revision.Revision{Main: 5}, 7)
	e.put(revision.Revision{Main: 9, Sub: 1}, 0)
	f.Add(appendPacked(nil, []item{{"a", e}, {"ab", e}}))
	f.Add([]byte{1, 0, 0, 0})
	f.Fuzz(func(t *testing.T, data []byte) {
		p, err := parsePacked(data)
		if err != nil {
			return
		}
		items, err := p.items()
		if err != nil {
			return
		}
		again, err := parsePacked(appendPacked(nil, items))
		if err != nil {
			t.Fatal(err)
		}
		if same, err := again.items(); err != nil || len(same) != len(items) || same[0].key != items[0].key {
			t.Errorf("%d keys became %d (%v)", len(items), len(same), err)
		}
	})
}
