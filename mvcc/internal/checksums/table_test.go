package checksums

import (
	"bytes"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"unsafe"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

func valueOf(rev revision.Revision) []byte { return []byte(rev.String()) }

// scan checks a file with the given changes.
func scan(t *Table, file []revision.Revision) error {
	c := t.Cursor()
	for _, rev := range file {
		if err := c.Next(revision.AppendKey(nil, rev, false), valueOf(rev)); err != nil {
			return err
		}
	}
	return c.End(math.MaxInt64)
}

// next returns a random revision after rev. Most follow it closely, but some are far away.
func next(r *rand.Rand, rev revision.Revision) revision.Revision {
	step := int64(1)
	if r.IntN(200) == 0 {
		step += r.Int64N(1 << r.IntN(20))
	}
	if r.IntN(3) == 0 {
		return revision.Revision{Main: rev.Main, Sub: rev.Sub + step}
	}
	return revision.Revision{Main: rev.Main + step}
}

// TestAgainstModel adds changes, compacts them, and stores the table. It must accept exactly the changes of the model.
func TestAgainstModel(t *testing.T) {
	for seed := range uint64(8) {
		r, table, last := rand.New(rand.NewPCG(seed, 0)), New(0, -1), revision.Revision{Main: 1}
		var file []revision.Revision
		for range 4 {
			for range 10 + r.IntN(3000) {
				last = next(r, last)
				file = append(file, last)
				table.Add(Of(last, false, valueOf(last)))
			}
			upTo, every := file[r.IntN(len(file)-1)].Main-1, 1+r.Int64N(9)
			isDeleted := func(rev revision.Revision) bool { return rev.Main <= upTo && (rev.Main+rev.Sub)%every != 0 }
			table.BeginCompaction(upTo, func() func(revision.Revision) bool { return isDeleted })
			before := slices.Clone(file)
			file = slices.DeleteFunc(file, isDeleted)
			if err := errors.Join(scan(table, before), scan(table, file)); err != nil {
				t.Fatalf("seed %d, during a compaction: %v", seed, err)
			}
			checkExact(t, r, table, file)
			table.EndCompaction()
			table.Add(Of(revision.Revision{Main: last.Main + 1}, false, nil)) // too new for the stored table
			var stored bytes.Buffer
			if err := table.View().Write(&stored, last.Main); err != nil {
				t.Fatal(err)
			}
			read, size, err := Read(bytes.NewReader(stored.Bytes()))
			if err != nil || size != int64(stored.Len()) {
				t.Fatalf("seed %d: read %d of %d bytes: %v", seed, size, stored.Len(), err)
			}
			table = read
			checkExact(t, r, table, file)
		}
	}
}

func checkExact(t *testing.T, r *rand.Rand, table *Table, file []revision.Revision) {
	t.Helper()
	if err := scan(table, file); err != nil {
		t.Fatal(err)
	}
	c := table.Cursor()
	for _, i := range r.Perm(len(file)) {
		rev := file[i]
		if c.Check(rev, false, valueOf(rev)) != nil || c.Check(rev, true, valueOf(rev)) == nil {
			t.Fatalf("the table has no checksum of %v, or a wrong one", rev)
		}
	}
	for _, lost := range []int{0, r.IntN(len(file)), len(file) - 1} {
		if scan(table, slices.Concat(file[:lost], file[lost+1:])) == nil {
			t.Fatalf("a file without %v passes", file[lost])
		}
	}
}

func TestMemory(t *testing.T) {
	table := New(0, -1)
	for i := range int64(1_000_000) {
		table.Add(Entry{rev: revision.Revision{Main: 2 + i/3*7, Sub: i % 3}})
	}
	size := cap(table.view.blocks) * int(unsafe.Sizeof(block{}))
	for _, b := range table.view.blocks {
		size += cap(b.data)
	}
	if size > 5_100_000 {
		t.Errorf("a million changes take %d bytes", size)
	}
}

func FuzzRead(f *testing.F) {
	table := New(0, -1)
	table.Add(Of(revision.Revision{Main: 2}, false, []byte("value")))
	var stored bytes.Buffer
	if err := table.View().Write(&stored, 2); err != nil {
		f.Fatal(err)
	}
	f.Add(stored.Bytes())
	f.Fuzz(func(t *testing.T, data []byte) {
		if read, size, err := Read(bytes.NewReader(data)); err == nil {
			_ = scan(read, []revision.Revision{{Main: 2}}) // must not panic
			if size > int64(len(data)) {
				t.Errorf("read %d of %d bytes", size, len(data))
			}
		}
	})
}
