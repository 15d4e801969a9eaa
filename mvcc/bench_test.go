package mvcc

import (
	"context"
	"fmt"
	"math/rand"
	"path/filepath"
	"runtime"
	"slices"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/tests/support/proctime"
)

// fill puts n keys of the form /registry/pods/%08x in random order, with values of 256 bytes and 100 keys to a log entry.
func fill(f *fixture, n int) (keys [][]byte) {
	rng := rand.New(rand.NewSource(1))
	keys = podKeys(n)
	rng.Shuffle(n, func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	putAll(f, keys)
	return keys
}

func podKeys(n int) [][]byte {
	keys := make([][]byte, n)
	for i := range keys {
		keys[i] = fmt.Appendf(nil, "/registry/pods/%08x", i)
	}
	return keys
}

func putAll(f *fixture, keys [][]byte) {
	value := make([]byte, 256)
	rand.New(rand.NewSource(1)).Read(value)
	for entry := range slices.Chunk(keys, 100) {
		f.apply(func(b *backend.Batch) {
			for _, key := range entry {
				w := f.Begin(b)
				w.Put(key, value, 0)
				w.End()
			}
		})
	}
	must(f.t, f.backend.Flush(context.Background()))
}

// BenchmarkOpen opens a store with 300,000 keys. MB-index is the memory that the index takes.
func BenchmarkOpen(b *testing.B) {
	f := newFixture(b, Config{})
	fill(f, 300_000)
	for _, c := range []struct{ name, checkpoint string }{
		{"from the database", ""},
		{"from a checkpoint", filepath.Join(b.TempDir(), "index")},
	} {
		f.cfg.Checkpoints.Path = c.checkpoint
		f.reopen()
		b.Run(c.name, func(b *testing.B) {
			var before float64
			closeStore := func() {
				f.Store.Close()
				f.Store.index = nil
				f.Store.accountant.index.Store(nil)
				before = heapMB()
			}
			proctime.Loop(b, closeStore, func() {
				var err error
				f.Store, err = Open(f.backend, f.cfg)
				must(b, err)
			})
			b.ReportMetric(heapMB()-before, "MB-index")
		})
	}
}

func heapMB() float64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / (1 << 20)
}

func BenchmarkPut(b *testing.B) {
	for _, batch := range []int{1, 100} {
		b.Run(fmt.Sprint(batch, " per entry"), func(b *testing.B) {
			f := newFixture(b, Config{})
			keys := fill(f, 100_000)
			value := make([]byte, 256)
			b.ReportAllocs()
			n := 0
			for b.Loop() {
				batched := f.backend.Begin()
				for range batch {
					w := f.Begin(batched)
					w.Put(keys[n%len(keys)], value, 0)
					w.End()
					n++
				}
				f.applied++
				batched.Commit(f.applied, 1)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(n), "ns/put")
		})
	}
}

func BenchmarkRange(b *testing.B) {
	f := newFixture(b, Config{})
	keys := fill(f, 1_000_000)
	f.reopen()
	all := []byte("/registry/pods/")
	for _, c := range []struct {
		name string
		end  []byte
		opt  RangeOptions
	}{
		{"one", nil, RangeOptions{}},
		{"one key only", nil, RangeOptions{KeysOnly: true}},
		{"page of 500 of a million", []byte{0}, RangeOptions{Limit: 500}},
		{"all", []byte{0}, RangeOptions{}},
		{"all keys only", []byte{0}, RangeOptions{KeysOnly: true}},
		{"count", []byte{0}, RangeOptions{CountOnly: true}},
	} {
		b.Run(c.name, func(b *testing.B) {
			b.ReportAllocs()
			n := 0
			proctime.Loop(b, nil, func() {
				key := all
				if c.end == nil {
					key = keys[n*7919%len(keys)]
				}
				n++
				res, err := f.Range(context.Background(), key, c.end, c.opt)
				if err != nil || res.Count == 0 {
					b.Fatal(res, err)
				}
			})
		})
	}
}

// BenchmarkPage reads pages of 500 keys, which were written in the order of their names, or in a random one.
func BenchmarkPage(b *testing.B) {
	const keys, pageKeys = 200_000, 500
	for _, order := range []string{"ordered", "random"} {
		b.Run(order, func(b *testing.B) {
			f := newFixture(b, Config{})
			if order == "random" {
				fill(f, keys)
			} else {
				putAll(f, podKeys(keys))
			}
			names := podKeys(keys)
			opt := RangeOptions{Limit: pageKeys, NoCount: true}
			page := 0
			next := func() []byte {
				page++
				return names[page*pageKeys%keys]
			}
			b.Run("decoded", func(b *testing.B) {
				encoded := make([]byte, 1024)
				proctime.Loop(b, nil, func() {
					res, err := f.Range(b.Context(), next(), []byte{0}, opt)
					must(b, err)
					for _, kv := range res.KVs {
						marshal(kv, encoded[:kv.SizeVT()])
					}
				})
			})
			b.Run("encoded", func(b *testing.B) {
				var response []byte
				proctime.Loop(b, nil, func() {
					response = response[:0]
					add := func(pair []byte) { response = append(response, pair...) }
					_, err := f.Encoded(b.Context(), next(), []byte{0}, opt, add)
					must(b, err)
				})
			})
		})
	}
}

// BenchmarkCompactFew compacts after a hundred changes to 200,000 keys, with and without computing the hash.
func BenchmarkCompactFew(b *testing.B) {
	hashes := false
	f := newFixture(b, Config{SkipCompactionHash: func() bool { return !hashes }})
	keys := fill(f, 200_000)
	for _, hashes = range []bool{false, true} {
		b.Run(fmt.Sprint("hash=", hashes), func(b *testing.B) {
			proctime.Loop(b, func() { putAll(f, keys[:100]) }, func() { must(b, f.compact(f.Revision())) })
		})
	}
}

// BenchmarkCompact overwrites every key and then compacts.
func BenchmarkCompact(b *testing.B) {
	f := newFixture(b, Config{OnCompaction: func(i CompactionInfo) {
		b.ReportMetric(float64(i.LongestPiece.Microseconds()), "µs-longest-chunk")
		b.ReportMetric(float64(i.Deleted)/i.Duration.Seconds(), "deletions/s")
	}})
	keys := fill(f, 200_000)
	for b.Loop() {
		b.StopTimer()
		for i := 0; i < len(keys); i += 1000 {
			f.apply(func(batch *backend.Batch) {
				for _, key := range keys[i : i+1000] {
					w := f.Begin(batch)
					w.Put(key, []byte("new"), 0)
					w.End()
				}
			})
		}
		b.StartTimer()
		if err := f.compact(f.Revision()); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkHashKV(b *testing.B) {
	f := newFixture(b, Config{})
	fill(f, 300_000)
	if err := f.compact(1000); err != nil {
		b.Fatal(err)
	}
	proctime.Loop(b, nil, func() {
		_, err := f.HashKV(b.Context(), 0)
		must(b, err)
	})
}
