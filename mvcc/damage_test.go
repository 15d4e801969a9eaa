package mvcc

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"slices"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc/internal/checksums"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// filled returns a store with some leaves of changes, in which each value is stored once.
func filled(t *testing.T) checkpointed {
	c := newCheckpointed(t)
	c.edited = true
	// The values grow with the pages, so that changes of the first and last keys do not rewrite the leaf of k150.
	padding := 50 + (os.Getpagesize()-4096)/32
	for i := range 300 {
		c.put(fmt.Sprint("k", i), fmt.Sprintf("<value %d>%0*d", i, padding, 0))
	}
	must(t, c.backend.Flush(t.Context()))
	_, err := c.backend.Defrag(t.Context(), backend.DefragOptions{})
	must(t, err)
	return c
}

// damageLeaf changes the leaf with the value of k150. at is the offset of this value.
func (f *fixture) damageLeaf(change func(leaf []byte, at int)) {
	data, err := os.ReadFile(f.path)
	must(f.t, err)
	value := []byte("<value 150>")
	if copies := bytes.Count(data, value); copies != 1 {
		f.t.Fatalf("the file has %d copies of the leaf, so the damage might hit a free page", copies)
	}
	at, size := bytes.Index(data, value), os.Getpagesize()
	leaf := data[at-at%size:][:size]
	change(leaf, at%size)
	file, err := os.OpenFile(f.path, os.O_WRONLY, 0)
	must(f.t, err)
	defer file.Close()
	_, err = file.WriteAt(leaf, int64(at-at%size))
	must(f.t, err)
}

func flipValue(leaf []byte, at int) { leaf[at] ^= 1 }

// readers has all ways in which changes leave a store.
func readers(ctx context.Context) map[string]func(s *Store) error {
	all := []byte{0}
	stream := func(image *backend.Snapshot, err error) error {
		if err != nil {
			return err
		}
		defer image.Close()
		if written, err := image.WriteTo(io.Discard); written < image.Size() {
			return err
		}
		return nil
	}
	return map[string]func(s *Store) error{
		"get": func(s *Store) (err error) {
			for i := 0; i < 300 && err == nil; i++ {
				_, err = s.Range(ctx, fmt.Append(nil, "k", i), nil, RangeOptions{})
			}
			return err
		},
		"range": func(s *Store) error { _, err := s.Range(ctx, all, all, RangeOptions{}); return err },
		"sorted": func(s *Store) error {
			_, err := s.Range(ctx, all, all, RangeOptions{Order: Order{By: ByModRevision}})
			return err
		},
		"first by value": func(s *Store) error {
			_, err := s.Range(ctx, all, all, RangeOptions{Order: Order{By: ByValue}, Limit: 1})
			return err
		},
		"encoded": func(s *Store) error {
			_, err := s.Encoded(ctx, all, all, RangeOptions{}, func([]byte) {})
			return err
		},
		"events": func(s *Store) (err error) {
			for next := int64(1); next <= s.Revision() && err == nil; {
				next, err = s.Events(next, 7, func(int64, []*mvccpb.Event) error { return nil })
			}
			return err
		},
		"entries": func(s *Store) error {
			return s.Entries(ctx, 0, s.Revision(), func(_, _ []byte) error { return nil })
		},
		"hash":             func(s *Store) error { _, _ = s.HashKV(ctx, 0); return s.backend.Damage() },
		"verify":           func(s *Store) error { return s.Verify(ctx) },
		"snapshot":         func(s *Store) error { return stream(s.backend.Snapshot(ctx)) },
		"compact snapshot": func(s *Store) error { return stream(s.backend.CompactSnapshot(ctx, nil)) },
		"defrag": func(s *Store) error {
			_, err := s.backend.Defrag(ctx, backend.DefragOptions{})
			return err
		},
	}
}

func TestEveryReaderFindsDamage(t *testing.T) {
	for name, damage := range map[string]func(leaf []byte, at int){
		"none":                  func([]byte, int) {},
		"value":                 flipValue,
		"zeros":                 func(leaf []byte, _ int) { clear(leaf) },
		"lost change":           func(leaf []byte, _ int) { leaf[10]-- },
		"value beyond the file": func(leaf []byte, _ int) { leaf[31] ^= 1 },
		"key beyond the file":   func(leaf []byte, _ int) { leaf[23] ^= 1 },
	} {
		for reader, read := range readers(t.Context()) {
			t.Run(name+"/"+reader, func(t *testing.T) {
				c := filled(t)
				c.damageLeaf(damage)
				err, want := read(c.Store), name != "none"
				if (err != nil) != want || (c.backend.Damage() != nil) != want {
					t.Errorf("the read returns %v, and the backend knows of %v", err, c.backend.Damage())
				}
			})
		}
	}
}

// A hash reuses the CRCs of the check. It must still be that of the bytes in the file, also where the check fails or
// has ended, so that it differs from the hashes of the other members.
func TestHashCoversDamagedBytes(t *testing.T) {
	c := filled(t)
	c.damageLeaf(flipValue)
	table := crc32.MakeTable(crc32.Castagnoli)
	want := crc32.Checksum(schema.Key.Bytes(), table)
	view := c.backend.View()
	err := view.Scan(nil, nil, func(k, v []byte) error {
		want = crc32.Update(want, table, slices.Concat(k, v))
		return nil
	})
	view.Close()
	must(t, err)
	got, err := c.HashKV(t.Context(), 0)
	must(t, err)
	if got.Hash != want || c.backend.Damage() == nil {
		t.Errorf("the hash is %d, want %d; the backend knows of %v", got.Hash, want, c.backend.Damage())
	}
}

// A start must not take its checksums from changes that it knows to be suspect.
func TestDamageWhileStopped(t *testing.T) {
	c := filled(t)
	must(t, c.checkpoint())
	c.close()
	c.damageLeaf(flipValue)
	must(t, os.Rename(c.checkpointPath(), c.checkpointPath()+".away"))
	for range 2 {
		b, err := backend.Open(backend.Config{Path: c.path})
		must(t, err)
		if _, err := Open(b, c.cfg); !errors.Is(err, backend.ErrCorrupt) {
			t.Fatalf("without a checkpoint, Open returns %v", err)
		}
		must(t, b.Close())
	}
	must(t, os.Rename(c.checkpointPath()+".away", c.checkpointPath()))
	c.open()
	if _, err := c.Range(t.Context(), []byte("k150"), nil, RangeOptions{}); !errors.Is(err, ErrCorrupt) {
		t.Errorf("the read of the damaged key returns %v", err)
	}
	_, err := c.Range(t.Context(), []byte("k151"), nil, RangeOptions{})
	must(t, err)

	must(t, c.compact(c.put("k150", "new")))
	must(t, c.Verify(t.Context()))
	must(t, c.backend.Damage())
}

// A compaction voids the index in a checkpoint, but only a later online restore voids its checksums.
func TestChecksumsOutliveTheIndex(t *testing.T) {
	for restore, want := range map[string]error{"never": ErrCorrupt, "before": ErrCorrupt, "after": nil} {
		t.Run("restore "+restore, func(t *testing.T) {
			c := filled(t)
			restoreIf := func(when string) {
				if when == restore {
					c.apply(func(b *backend.Batch) {
						b.Put(schema.Upkeep, []byte(schema.UpkeepRestoreBarrier), schema.Uint64(c.applied))
					})
					must(t, c.backend.Flush(t.Context()))
				}
			}
			restoreIf("before")
			must(t, c.checkpoint())
			restoreIf("after")
			must(t, c.compact(c.put("k1", "new")))
			c.backend.Abandon()
			c.reopened("compacted at")

			c.backend.Abandon()
			c.close()
			c.damageLeaf(flipValue)
			b, err := backend.Open(backend.Config{Path: c.path})
			must(t, err)
			s, err := Open(b, c.cfg)
			if !errors.Is(err, want) {
				t.Errorf("Open returns %v, want %v", err, want)
			}
			if err == nil {
				s.Close()
			}
			must(t, errors.Join(b.Close(), os.Remove(c.checkpointPath()), backend.RemoveSeal(c.path)))
			c.open() // the advice of the error works
		})
	}
}

func TestAnotherProgramMayRewriteChanges(t *testing.T) {
	c := filled(t)
	must(t, c.checkpoint())
	c.close()
	c.damageLeaf(flipValue)
	must(t, backend.Edit(c.path, nil))
	tool, err := backend.Open(backend.Config{Path: c.path}) // its seal must not confirm the checkpoint
	must(t, err)
	must(t, tool.Close())
	c.open()
	must(t, c.Verify(t.Context()))
	if !c.Unconfirmed() {
		t.Error("the store does not say that it has trusted the file")
	}
}

func TestAnotherProgramDoesNotHideKnownDamage(t *testing.T) {
	c := filled(t)
	must(t, c.checkpoint())
	c.damageLeaf(flipValue)
	c.close() // finds the damage
	must(t, backend.Edit(c.path, nil))
	c.open()
	if err := c.CompleteCheck(t.Context()); !errors.Is(err, backend.ErrCorrupt) {
		t.Errorf("the check returns %v", err)
	}
}

// withoutChecksums returns a store that has started from a checkpoint of 0.7.0, which has none.
func withoutChecksums(t *testing.T) checkpointed {
	c := filled(t)
	must(t, c.checkpoint())
	data, err := os.ReadFile(c.checkpointPath())
	must(t, err)
	_, size, err := checksums.Read(bytes.NewReader(data))
	must(t, err)
	must(t, os.WriteFile(c.checkpointPath(), data[size:], 0o600))
	c.reopened("")
	return c
}

func TestDefragMeetsDamagedKey(t *testing.T) {
	for name, c := range map[string]checkpointed{"with checksums": filled(t), "without": withoutChecksums(t)} {
		c.damageLeaf(func(page []byte, _ int) {
			firstKey := page[16+binary.LittleEndian.Uint32(page[20:]):]
			firstKey[16] ^= 1 // the sub revision
		})
		if _, err := c.backend.Defrag(t.Context(), backend.DefragOptions{}); !errors.Is(err, backend.ErrCorrupt) {
			t.Errorf("%s: the defragmentation has ended with %v", name, err)
		}
	}
}

// The store learns the missing checksums after its start.
func TestCheckpointWithoutChecksums(t *testing.T) {
	c := withoutChecksums(t)
	_, err := c.learnChunk(&backend.Prefetcher{}, 5000)
	must(t, err)
	c.put("k1", "new")
	must(t, c.compact(c.put("k299", "new"))) // deletes one change that is learned, and one that is not
	must(t, c.CompleteCheck(t.Context()))
	must(t, c.Verify(t.Context()))
	c.damageLeaf(flipValue)
	if err := c.Verify(t.Context()); !errors.Is(err, backend.ErrCorrupt) {
		t.Errorf("Verify returns %v", err)
	}
}
