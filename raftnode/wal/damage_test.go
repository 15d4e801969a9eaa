package wal

import (
	"bytes"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

// threeSyncs writes three groups of entries, and syncs after each. It returns the offset of each group, and the end of the last one.
func threeSyncs(t *testing.T) (disk *testfs.Mem, path string, at []int64) {
	disk = testfs.NewMem()
	w, err := create(disk, testDir, testMetadata, Options{SegmentBytes: 8192})
	must(t, err)
	index := uint64(0)
	for group := range 3 {
		at = append(at, w.off)
		var ents []*raftpb.Entry
		for range 4 {
			index++
			ents = append(ents, entry(1, index, strings.Repeat(string(rune('a'+group)), int(90+7*index))))
		}
		must(t, w.Append(hardState(1, 0, index), ents, nil))
		must(t, w.Sync())
	}
	at = append(at, w.off)
	must(t, w.Close())
	return disk, filepath.Join(testDir, segment{}.name()), at
}

func rewrite(t *testing.T, path string, data []byte) *testfs.Mem {
	disk := testfs.NewMem()
	must(t, disk.MkdirAll(testDir, 0o700))
	f, err := disk.Create(path)
	must(t, err)
	_, err = f.Write(data)
	must(t, err)
	must(t, f.Close())
	return disk
}

// TestEveryPrefix truncates the log after every byte, with and without preallocated zeroes after it. Each time, the log must open with a
// prefix of the written entries, and must accept new ones.
func TestEveryPrefix(t *testing.T) {
	disk, path, at := threeSyncs(t)
	whole, err := vfs.ReadFile(disk, path)
	must(t, err)
	for n := at[0]; n <= at[3]; n++ {
		for _, zeroed := range []bool{false, true} {
			data := append([]byte(nil), whole[:n]...)
			if zeroed {
				data = append(data, make([]byte, int64(len(whole))-n)...)
			}
			d := rewrite(t, path, data)
			w, rec, err := Open(d, testDir, Options{SegmentBytes: 8192})
			if err != nil {
				t.Fatalf("%d bytes, zeroed %v: %v", n, zeroed, err)
			}
			groups := 0
			for _, a := range at[1:] {
				if n >= a {
					groups++
				}
			}
			if len(rec.Entries) < 4*groups {
				t.Fatalf("%d bytes: only %d entries", n, len(rec.Entries))
			}
			next := uint64(len(rec.Entries)) + 1
			must(t, w.Append(nil, []*raftpb.Entry{entry(2, next, "new")}, nil))
			must(t, w.Sync())
			must(t, w.Close())
			rec, err = Load(d, testDir)
			if err != nil || uint64(len(rec.Entries)) != next || rec.Repaired != "" {
				t.Fatalf("%d bytes, after repair: %v, %d entries, %q", n, err, len(rec.Entries), rec.Repaired)
			}
		}
	}
}

// TestEveryFlip flips one bit in each byte of the first two groups of entries. The third group proves that they had been synced. So the log
// must be refused as corrupt, unless the bit is in padding and the entries are unchanged.
func TestEveryFlip(t *testing.T) {
	disk, path, at := threeSyncs(t)
	whole, err := vfs.ReadFile(disk, path)
	must(t, err)
	intact, err := Load(disk, testDir)
	must(t, err)
	refused := 0
	for n := int64(0); n < at[2]; n++ {
		data := append([]byte(nil), whole...)
		data[n] ^= 1 << (n % 8)
		rec, err := Load(rewrite(t, path, data), testDir)
		switch {
		case errors.Is(err, ErrCorrupt):
			refused++
		case err != nil:
			t.Fatalf("flip at %d: %v", n, err)
		case describe(rec) != describe(intact):
			t.Fatalf("flip at %d goes unnoticed:\n%s", n, describe(rec))
		}
	}
	if refused < int(at[2])*9/10 {
		t.Errorf("only %d of %d were refused", refused, at[2])
	}
}

// TestFlipInLastWrite changes one bit in the last group of entries. This must be treated as corruption and not as an interrupted write,
// because an interrupted write lacks whole sectors.
func TestFlipInLastWrite(t *testing.T) {
	disk, path, at := threeSyncs(t)
	whole, err := vfs.ReadFile(disk, path)
	must(t, err)
	for n := at[2]; n < at[3]; n++ {
		if !bytes.HasPrefix(whole[n:], []byte("cccc")) {
			continue // only the values of the last group consist of this letter; a checksum may contain it by chance
		}
		data := append([]byte(nil), whole...)
		data[n] ^= 1
		if _, err := Load(rewrite(t, path, data), testDir); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("a changed bit at %d, in the last group, is taken for an interrupted write: error %v", n, err)
		}
	}
}

// TestLostSectors fills each disk sector with zeroes in turn. In the last group of entries, this must be treated as a torn write. In the
// earlier groups, it must be treated as corruption, because a later sync has completed.
func TestLostSectors(t *testing.T) {
	disk, path, at := threeSyncs(t)
	whole, err := vfs.ReadFile(disk, path)
	must(t, err)
	for n := int64(0); n < at[3]; n += sectorBytes {
		data := append([]byte(nil), whole...)
		clear(data[n : n+sectorBytes])
		rec, err := Load(rewrite(t, path, data), testDir)
		switch {
		// The last group begins with the mark that proves that the earlier groups were synced. A sector with the end of an earlier group
		// may also contain a part of this mark. Either result is then correct, so such a sector is not checked.
		case n+sectorBytes <= at[2] && !errors.Is(err, ErrCorrupt):
			t.Errorf("sector at %d of %v: %v", n, at, err)
		case n >= at[2] && (err != nil || rec.Repaired == "" || len(rec.Entries) < 8):
			t.Errorf("sector at %d of %v: %v %v", n, at, err, rec)
		}
	}
}

// TestPowerCuts simulates a power cut after each step of a run over several segments. Data that was not synced may be lost in part. All
// synced entries must still exist.
func TestPowerCuts(t *testing.T) {
	for seed := range int64(20) {
		disk := testfs.NewMem()
		w, err := create(disk, testDir, testMetadata, Options{SegmentBytes: 3000})
		must(t, err)
		synced := uint64(0)
		for index := uint64(1); index <= 40; index++ {
			e := entry(1, index, strings.Repeat("x", int(index*37%900)))
			must(t, w.Append(hardState(1, 1, index-1), []*raftpb.Entry{e}, nil))
			switch (int64(index) + seed) % 3 {
			case 0:
				must(t, w.Flush())
			case 1:
				must(t, w.Sync())
				synced = index
			}
			after := disk.CrashClone(seed*1000 + int64(index))
			again, rec, err := Open(after, testDir, Options{SegmentBytes: 3000})
			if err != nil {
				t.Fatalf("seed %d, power cut at entry %d (synced %d): %v", seed, index, synced, err)
			}
			if n := uint64(len(rec.Entries)); n < synced || n > index {
				t.Fatalf("seed %d, power cut at entry %d: %d entries, %d were synced", seed, index, n, synced)
			}
			must(t, again.Close())
		}
		must(t, w.Close())
	}
}

// TestValueThatLooksLikeALog tears a write whose value is a copy of the log. Recovery must ignore the marks in this copy. Otherwise they
// would prove that the lost data had been synced, and the log would be refused as corrupt.
func TestValueThatLooksLikeALog(t *testing.T) {
	for shift := range 8 { // frames start at multiples of 8, but the value can start anywhere
		disk := testfs.NewMem()
		w, err := create(disk, testDir, testMetadata, Options{SegmentBytes: 64 << 10})
		must(t, err)
		for index := uint64(1); index <= 3; index++ {
			must(t, w.Append(hardState(1, 1, index), []*raftpb.Entry{entry(1, index, strings.Repeat("x", 900))}, nil))
			must(t, w.Sync())
		}
		path := filepath.Join(testDir, segment{}.name())
		whole, err := vfs.ReadFile(disk, path)
		must(t, err)
		at := w.off
		value := strings.Repeat("y", 700+shift) + string(whole[:at])
		must(t, w.Append(nil, []*raftpb.Entry{entry(1, 4, value)}, nil))
		must(t, w.Sync())
		must(t, w.Close())
		whole, err = vfs.ReadFile(disk, path)
		must(t, err)
		for _, from := range []int64{at, (at + sectorBytes) &^ (sectorBytes - 1)} { // the first and the second sector of the write
			data := bytes.Clone(whole)
			clear(data[from : (from+sectorBytes)&^(sectorBytes-1)])
			rec, err := Load(rewrite(t, path, data), testDir)
			if err != nil || rec.Repaired == "" || len(rec.Entries) != 3 {
				t.Errorf("shift %d, lost at %d: %v", shift, from, err)
			}
		}
	}
}
