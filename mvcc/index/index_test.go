package index

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/upkeep-kv/upkeep/mvcc/revision"
)

// TestScripts runs the scripts in testdata. The flag -rewrite updates their expected output.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		for name, next := range map[string]func(*Index) *Index{
			"kept":                   func(x *Index) *Index { return x },
			"loaded before each use": func(x *Index) *Index { return reloaded(t, x) },
		} {
			s := &script{index: New()}
			t.Run(name, func(t *testing.T) {
				datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
					out := s.run(t, d)
					check(t, s.index)
					s.index = next(s.index)
					return out
				})
			})
		}
	})
}

// check fails the test if an invariant of any entry is broken.
func check(t *testing.T, x *Index) {
	t.Helper()
	last := ""
	x.tree.ascend("", true, func(it item) bool {
		if err := it.entry.valid(); err != nil {
			t.Fatalf("key %q: %v", it.key, err)
		}
		if it.key <= last {
			t.Fatalf("key %q after %q", it.key, last)
		}
		if found, ok := x.tree.get(it.key); !ok || found != it {
			t.Fatalf("key %q is in a leaf, but its tag does not lead to it", it.key)
		}
		last = it.key
		return true
	})
}

type script struct {
	index *Index
}

// run executes one command:
//
//	txn rev=N          lines: put KEY [LEASE] | delete KEY
//	get rev=N KEY…     range rev=N key= end= [limit=]     count rev=N key= end=
//	compact rev=N      live rev=N upto=N                  dump
//	leases             reload shards=N (rebuilds the index through loaders, as a restart does)
func (s *script) run(t *testing.T, d *datadriven.TestData) string {
	var out strings.Builder
	switch d.Cmd {
	case "txn":
		s.txn(t, d, &out)
	case "get":
		for _, arg := range d.CmdArgs[1:] {
			f, ok := s.index.Get([]byte(arg.Key), number(t, d, "rev"))
			describe(&out, arg.Key, f, ok)
		}
	case "range":
		limit := 1 << 30
		maybe(t, d, "limit", &limit)
		span := scanSpan(t, d)
		var found []Found
		for !span.Done() && limit > len(found) {
			found = s.index.Collect(found, &span, number(t, d, "rev"), limit-len(found))
		}
		for _, f := range found {
			describe(&out, f.Key, f, true)
		}
		fmt.Fprintf(&out, "done=%v\n", span.Done())
	case "count":
		fmt.Fprintln(&out, s.index.Count(scanSpan(t, d), number(t, d, "rev")))
	case "compact":
		kept, err := s.index.Compact(number(t, d, "rev"), noRest)
		fmt.Fprintf(&out, "kept %v, keys %d, removed %d, error %v\n", sorted(kept), kept.Keys, kept.Removed, err)
	case "live":
		live, any, err := s.index.Live(number(t, d, "rev"), number(t, d, "upto"), noRest)
		fmt.Fprintf(&out, "%v, any %v, error %v\n", sorted(live), any, err)
	case "leases":
		s.index.Leases(func(key string, lease int64) { fmt.Fprintf(&out, "%s: %d\n", key, lease) })
	case "reload":
		s.reload(int(number(t, d, "shards")))
	case "dump":
		dump(&out, s.index)
	default:
		d.Fatalf(t, "unknown command")
	}
	return out.String()
}

// noRest is a pause function for methods of Index. It neither pauses nor stops them.
func noRest(int) error { return nil }

func (s *script) txn(t *testing.T, d *datadriven.TestData, out *strings.Builder) {
	rev := revision.Revision{Main: number(t, d, "rev")}
	for line := range strings.Lines(d.Input) {
		words := strings.Fields(line)
		switch words[0] {
		case "put":
			var lease int64
			if len(words) > 2 {
				fmt.Sscan(words[2], &lease)
			}
			created, version, prev := s.index.Put([]byte(words[1]), rev, lease, noBytes)
			fmt.Fprintf(out, "%v: created %d, version %d, lease before %d\n", rev, created, version, prev)
			rev.Sub++
		case "delete":
			prev, ok := s.index.Delete(words[1], rev, 0)
			if !ok {
				fmt.Fprintf(out, "no such key\n")
				break
			}
			fmt.Fprintf(out, "%v: deleted, lease before %d\n", rev, prev)
			rev.Sub++
		default:
			d.Fatalf(t, "unknown line %q", line)
		}
	}
}

// reload rebuilds the index from its remaining changes, in the same way as a store that is being opened.
func (s *script) reload(shards int) {
	loaders := make([]*Loader, shards)
	for i := range loaders {
		loaders[i] = NewLoader()
	}
	s.index.tree.ascend("", true, func(it item) bool {
		l, e := loaders[len(it.key)%shards], it.entry
		r := Record{Key: []byte(it.key), Hash: uint64(len(it.key))} // many keys share a hash
		for _, c := range e.history() {
			r.Rev, r.Deletion = c.revision(), c.deletion()
			r.Created, r.Version = 1, 1 // any positive values; the loader keeps only those of the newest put
			l.Add(&r)
		}
		r.Rev, r.Deletion = e.newest.revision(), e.deleted()
		r.Created, r.Version, r.Lease = e.created, e.version, e.lease
		l.Add(&r)
		return true
	})
	s.index = Build(loaders...)
}

func number(t *testing.T, d *datadriven.TestData, name string) (n int64) {
	d.ScanArgs(t, name, &n)
	return n
}

func maybe(t *testing.T, d *datadriven.TestData, name string, into any) {
	if d.HasArg(name) {
		d.ScanArgs(t, name, into)
	}
}

func scanSpan(t *testing.T, d *datadriven.TestData) Span {
	var key, end string
	d.ScanArgs(t, "key", &key)
	maybe(t, d, "end", &end)
	if end == `\0` {
		end = "\x00"
	}
	return NewSpan([]byte(key), []byte(end))
}

func describe(out *strings.Builder, key string, f Found, ok bool) {
	if !ok {
		fmt.Fprintf(out, "%s: none\n", key)
		return
	}
	fmt.Fprintf(out, "%s: %v created %d version %d lease %d\n", key, f.Rev, f.Created, f.Version, f.Lease)
}

func dump(out *strings.Builder, x *Index) {
	x.tree.ascend("", true, func(it item) bool {
		fmt.Fprintf(out, "%s:", it.key)
		for _, c := range append(it.entry.history(), it.entry.last()) {
			fmt.Fprintf(out, " %v", c.revision())
			if c.deletion() {
				out.WriteString("(deletion)")
			}
		}
		fmt.Fprintf(out, " created %d version %d lease %d\n", it.entry.created, it.entry.version, it.entry.lease)
		return true
	})
}

// A range that is read in several chunks continues where it stopped, even if the keys around that position have changed
// in the meantime.
func TestLongRangesAreVisitedInChunks(t *testing.T) {
	const keys = 2*visitsPerHold + 7
	x := New()
	for i := range keys {
		x.Put(fmt.Appendf(nil, "%08d", i), revision.Revision{Main: 2, Sub: int64(i)}, 0, noBytes)
	}
	all := NewSpan([]byte("0"), []byte{0})
	if n := x.Count(all, 2); n != keys {
		t.Errorf("counted %d keys, want %d", n, keys)
	}
	var found []Found
	holds := 0
	for span := all; !span.Done(); holds++ {
		found = x.Collect(found, &span, 2, keys)
		// Delete the key that is next in the range, and add one that a read at revision 2 must not return.
		x.Delete(fmt.Sprintf("%08d", len(found)), revision.Revision{Main: 3, Sub: int64(holds)}, 0)
		x.Put(fmt.Appendf(nil, "%08d-new", len(found)), revision.Revision{Main: 3, Sub: int64(100 + holds)}, 0, noBytes)
	}
	if len(found) != keys || holds != 3 {
		t.Errorf("collected %d keys in %d holds, want %d in 3", len(found), holds, keys)
	}
	kept, err := x.Compact(4, noRest)
	if err != nil || kept.Removed != 2 || x.Len() != keys+3-2 || kept.Revisions.Len() != x.Len() {
		t.Errorf("compacted to %d revisions and %d keys, %d removed (%v)", kept.Revisions.Len(), x.Len(), kept.Removed, err)
	}
	check(t, x)
	enough := errors.New("enough")
	if _, err := x.Compact(4, func(int) error { return enough }); err != enough {
		t.Errorf("Compact returned %v instead of the error of rest", err)
	}
}

// The index must not retain the caller's bytes.
func TestKeysAreCopied(t *testing.T) {
	key := []byte("mine")
	x, l := New(), NewLoader()
	x.Put(key, revision.Revision{Main: 2}, 0, noBytes)
	l.Add(&Record{Key: key, Rev: revision.Revision{Main: 2}, Created: 2, Version: 1})
	indexes := map[string]*Index{"put": x, "load": Build(l)}
	copy(key, "gone")
	for name, x := range indexes {
		if f, ok := x.Get([]byte("mine"), 2); !ok || !bytes.Equal([]byte(f.Key), []byte("mine")) {
			t.Errorf("%s: the key changed with the caller's slice", name)
		}
	}
}

// The keys are hard to sort: they have long common prefixes, many have the same hash, and some differ only in the
// number of zero bytes at their end.
func TestLoadedKeysAreInOrder(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	l, want := NewLoader(), map[string]bool{}
	for range 5000 {
		key := bytes.Repeat([]byte("same"), random.IntN(40))
		for range random.IntN(20) {
			key = append(key, "\x00\x00\x00\x01a\xff"[random.IntN(6)])
		}
		want[string(key)] = true
		l.Add(&Record{Key: key, Hash: uint64(len(key) % 3), Rev: revision.Revision{Main: 2}, Created: 2, Version: 1})
	}
	items := l.sorted()
	for i, it := range items {
		if !want[it.key] {
			t.Fatalf("%q was never added, or is in the result twice", it.key)
		}
		delete(want, it.key)
		if i > 0 && items[i-1].key >= it.key {
			t.Fatalf("%q comes before %q", items[i-1].key, it.key)
		}
	}
	if len(want) > 0 {
		t.Errorf("%d keys are missing", len(want))
	}
}

// valid returns an error if an invariant is broken.
func (e *entry) valid() error {
	last := revision.Revision{Main: -1}
	for _, c := range e.history() {
		if !c.revision().GreaterThan(last) {
			return fmt.Errorf("%v follows %v", c.revision(), last)
		}
		last = c.revision()
	}
	switch {
	case !e.newest.revision().GreaterThan(last):
		return fmt.Errorf("newest %v is not after %v", e.newest, last)
	case e.older != nil && len(*e.older) == 0:
		return errors.New("an empty list of older changes")
	case e.deleted() && (e.created != 0 || e.lease != 0):
		return fmt.Errorf("deleted, but created %d and lease %d", e.created, e.lease)
	case !e.deleted() && (e.created <= 0 || e.created > e.newest.main):
		return fmt.Errorf("created %d, newest %v", e.created, e.newest)
	}
	return nil
}

// noBytes is the size of a put in a test that ignores sizes.
func noBytes(_, _ int64) int { return 0 }

// New returns an empty index.
func New() *Index { return indexOf(newTree()) }
