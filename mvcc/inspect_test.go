package mvcc

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc/index"
)

// writeAtRandom writes random changes to a few keys. Some transactions delete a key and put it again.
func (f *fixture) writeAtRandom(random *rand.Rand, transactions int) {
	for range transactions {
		f.write(func(w *WriteTxn) {
			for _, key := range random.Perm(6)[:1+random.IntN(3)] {
				name := fmt.Appendf(nil, "k%d", key)
				if random.IntN(3) == 0 {
					w.DeleteRange(name, nil)
				}
				if random.IntN(3) > 0 {
					w.Put(name, fmt.Appendf(nil, "%d", w.store.Revision()), 0)
				}
			}
		})
	}
}

// histories returns the whole history.
func (f *fixture) histories() []index.History {
	f.t.Helper()
	h, err := f.Histories(context.Background(), HistoryQuery{Key: []byte{0}, End: []byte{0}, To: math.MaxInt64, Keys: 1000, Changes: 100000})
	if err != nil || h.MoreKeys || h.CutBelow != 0 {
		f.t.Fatalf("%v, more keys %v, cut below %d", err, h.MoreKeys, h.CutBelow)
	}
	return h.Keys
}

// lines describes the selected changes, in ascending order of their revisions.
func lines(histories []index.History, kept func(index.Change) bool) (lines []string) {
	for _, h := range histories {
		for _, c := range h.Changes {
			if kept(c) {
				lines = append(lines, fmt.Sprintf("%012d/%d %v %s", c.Rev.Main, c.Rev.Sub, c.Deletion, h.Key))
			}
		}
	}
	slices.Sort(lines)
	return lines
}

func (f *fixture) surveyed() (lines []string) {
	f.t.Helper()
	err := f.Survey(context.Background(), func([]byte) bool { return true }, func(c *Stored) {
		lines = append(lines, fmt.Sprintf("%012d/%d %v %s", c.Rev.Main, c.Rev.Sub, c.Deletion, c.Key))
	}, func(int64) error { return nil })
	must(f.t, err)
	slices.Sort(lines)
	return lines
}

// TestRemovedBy compares Change.RemovedBy with the changes that compactions actually remove, in the index and in the
// file.
func TestRemovedBy(t *testing.T) {
	for seed := range uint64(3) {
		f := newFixture(t, Config{})
		random := rand.New(rand.NewPCG(seed, 1))
		f.writeAtRandom(random, 50)
		before := f.histories()
		mustEqual(t, "changes in the file", f.surveyed(), lines(before, func(index.Change) bool { return true }))
		for at := int64(2); at <= f.Revision(); at += 1 + random.Int64N(3)*int64(seed) {
			must(t, f.compact(at))
			want := lines(before, func(c index.Change) bool { return c.RemovedBy == 0 || c.RemovedBy > at })
			what := fmt.Sprintf("seed %d, compacted at %d", seed, at)
			mustEqual(t, what+": changes in the index", lines(f.histories(), func(index.Change) bool { return true }), want)
			mustEqual(t, what+": changes in the file", f.surveyed(), want)
		}
	}
}

// TestHistoriesAreLimited compares the results of random queries with the same part of the whole history.
func TestHistoriesAreLimited(t *testing.T) {
	f := newFixture(t, Config{})
	random := rand.New(rand.NewPCG(4, 1))
	f.writeAtRandom(random, 100)
	all := f.histories()
	for range 300 {
		q := randomQuery(random, f.Revision())
		want := Histories{}
		for _, h := range all {
			h.Changes = slices.DeleteFunc(slices.Clone(h.Changes), func(c index.Change) bool { return c.Rev.Main < q.From || c.Rev.Main > q.To })
			if len(h.Changes) == 0 || !inRange(h.Key, string(q.Key), string(q.End)) {
				continue
			}
			if want.MoreKeys = len(want.Keys) == q.Keys; want.MoreKeys {
				break
			}
			want.Keys = append(want.Keys, h)
		}
		got, err := f.Histories(context.Background(), q)
		must(t, err)
		left := 0
		for i := range want.Keys {
			c := &want.Keys[i].Changes
			*c = slices.DeleteFunc(*c, func(c index.Change) bool { return c.Rev.Main < got.CutBelow })
			left += len(*c)
		}
		want.CutBelow = got.CutBelow
		if fmt.Sprint(want) != fmt.Sprint(*got) {
			t.Fatalf("%+v:\n%v\nwant\n%v", q, *got, want)
		}
		// Histories never splits a revision, which has up to six changes in this test.
		if left > max(q.Changes, 6) || got.CutBelow > 0 && left < q.Changes-5 {
			t.Errorf("%+v returned %d changes", q, left)
		}
	}
}

// closed closes the store, calls fn with the history in its file, and opens the store again.
func (f *fixture) closed(fn func(*File)) {
	f.t.Helper()
	f.close()
	defer f.open()
	db, err := backend.OpenFile(context.Background(), f.path)
	must(f.t, err)
	defer db.Close()
	file, err := OpenFile(db)
	must(f.t, err)
	fn(file)
}

// TestSurvey checks that a survey and a read find the same current values.
func TestSurvey(t *testing.T) {
	f := newFixture(t, Config{})
	f.writeAtRandom(rand.New(rand.NewPCG(5, 1)), 100)
	read, err := f.Range(context.Background(), []byte("k1"), []byte("k4"), RangeOptions{})
	must(t, err)
	var want, got []string
	for _, kv := range read.KVs {
		want = append(want, fmt.Sprintf("%s %d", kv.Key, kv.ModRevision))
	}
	err = f.Survey(context.Background(), func(key []byte) bool { return inRange(string(key), "k1", "k4") }, func(c *Stored) {
		if c.Present {
			got = append(got, fmt.Sprintf("%s %d", c.Key, c.Rev.Main))
		}
	}, func(int64) error { return nil })
	must(t, err)
	slices.Sort(got)
	mustEqual(t, "current values", got, want)
}

// randomQuery selects a random part of a history that writeAtRandom has made.
func randomQuery(random *rand.Rand, last int64) HistoryQuery {
	q := HistoryQuery{
		Key: fmt.Appendf(nil, "k%d", random.IntN(3)), End: fmt.Appendf(nil, "k%d", 3+random.IntN(4)),
		From: random.Int64N(last), Keys: 1 + random.IntN(5), Changes: 1 + random.IntN(60),
	}
	if random.IntN(4) == 0 {
		q.End = nil
	}
	q.To = q.From + random.Int64N(last)
	return q
}

// TestFileAnswersAsTheStore sends the same queries to a running store and to its file. Some scans of the file can
// remember only a few keys at a time.
func TestFileAnswersAsTheStore(t *testing.T) {
	for seed := range uint64(5) {
		f := newFixture(t, Config{})
		random := rand.New(rand.NewPCG(seed, 2))
		f.writeAtRandom(random, 150)
		if seed > 0 {
			must(t, f.compact(1+random.Int64N(f.Revision())))
		}
		var queries []HistoryQuery
		var answers, stored []string
		for range 200 {
			q := randomQuery(random, f.Revision())
			h, err := f.Histories(t.Context(), q)
			must(t, err)
			queries, answers = append(queries, q), append(answers, fmt.Sprint(*h))
		}
		note := func(to *[]string) func(*Stored) {
			return func(c *Stored) {
				*to = append(*to, fmt.Sprintf("%s %v %v %v %d", c.Key, c.Rev, c.Deletion, c.Present, c.Bytes))
			}
		}
		must(t, f.Survey(t.Context(), everyKey, note(&stored), func(int64) error { return nil }))
		existing, err := f.Range(t.Context(), []byte{0}, []byte{0}, RangeOptions{})
		must(t, err)
		current, compacted := f.Revision(), f.CompactRevision()
		hashes := map[int64]uint32{}
		for rev := max(compacted, 1); rev <= current; rev++ {
			hash, err := f.ReadHashKV(t.Context(), rev)
			must(t, err)
			hashes[rev] = hash.Hash
		}
		f.closed(func(file *File) {
			if file.Revision() != current || file.CompactRevision() != compacted {
				t.Errorf("revision %d, compacted %d, want %d and %d", file.Revision(), file.CompactRevision(), current, compacted)
			}
			for i, q := range queries {
				h, err := file.Histories(t.Context(), q)
				if err != nil || fmt.Sprint(*h) != answers[i] {
					t.Fatalf("%+v: %v\n%v\nwant\n%v", q, err, *h, answers[i])
				}
			}
			for _, file.remembered = range []int{1, 2, 3, 100} {
				what := fmt.Sprintf("remembering %d keys", file.remembered)
				var got []string
				must(t, file.Survey(t.Context(), everyKey, note(&got), func(int64) error { return nil }))
				mustEqual(t, what, got, stored)
				if n, err := file.CountKeys(t.Context()); err != nil || n != len(existing.KVs) {
					t.Errorf("%s: counted %d keys (%v), want %d", what, n, err, len(existing.KVs))
				}
				for rev, want := range hashes {
					if hash, err := file.HashKV(t.Context(), rev, compacted); err != nil || hash != want {
						t.Errorf("%s: the hash at revision %d is %x (%v), want %x", what, rev, hash, err, want)
					}
				}
			}
		})
	}
}

// Watchers keep the pair of a change. It must not keep the log entry in memory, into which the key and the value may point.
func TestPutKeepsNeitherKeyNorValue(t *testing.T) {
	newFixture(t, Config{}).write(func(w *WriteTxn) {
		entry := []byte("keyvalue")
		w.Put(entry[:3], entry[3:], 0)
		w.Put(entry[:2], entry[2:2], 0)
		clear(entry)
		full, empty := w.Changes()[0].KV, w.Changes()[1].KV
		if string(full.Key) != "key" || string(full.Value) != "value" || string(empty.Key) != "ke" || empty.Value != nil {
			t.Errorf("the changes are %v and %v", full, empty)
		}
		if cap(full.Key) > len(full.Key) {
			t.Error("an append to the key would overwrite the stored pair")
		}
	})
}
