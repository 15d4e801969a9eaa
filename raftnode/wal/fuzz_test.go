package wal

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

// segmentBytes returns the content of the only segment of a new log.
func segmentBytes(f *testing.F) []byte {
	disk := testfs.NewMem()
	id := uint64(7)
	if err := Bootstrap(disk, "wal", &walpb.Metadata{NodeID: &id, ClusterID: &id}, BootstrapState{}); err != nil {
		f.Fatal(err)
	}
	content, err := vfs.ReadFile(disk, "wal/"+segment{}.name())
	if err != nil {
		f.Fatal(err)
	}
	return content[:min(len(content), 512)]
}

// FuzzSegment opens a log with arbitrary content. If Open succeeds, it must have repaired the log, so that it can be read afterwards.
func FuzzSegment(f *testing.F) {
	whole := segmentBytes(f)
	f.Add(whole)
	f.Add(whole[:len(whole)/3])
	f.Add([]byte{})
	f.Add([]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f})
	f.Fuzz(func(t *testing.T, content []byte) {
		open(t, content)
	})
}

// FuzzRecord appends an arbitrary record with a valid checksum to a valid log, and opens it. If Open succeeds, it must have repaired the
// log, so that it can be read afterwards.
func FuzzRecord(f *testing.F) {
	whole := segmentBytes(f)
	for typ := TypeMetadata; typ <= TypeSnapshot; typ++ {
		f.Add(byte(typ), []byte{0x08, 1, 0x10, 1, 0x18, 1})
		f.Add(byte(typ), []byte{})
	}
	f.Fuzz(func(t *testing.T, typ byte, data []byte) {
		d := &decoder{seg: whole}
		for {
			if _, err := d.next(); err != nil {
				break
			}
		}
		e := &encoder{crc: d.crc}
		e.record(RecordType(typ), data, nil)
		open(t, append(whole[:d.off:d.off], e.buf...))
	})
}

func open(t *testing.T, content []byte) {
	disk := testfs.NewMem()
	must(t, disk.MkdirAll("wal", 0o700))
	path := filepath.Join("wal", segment{}.name())
	must(t, vfs.WriteFile(disk, path+tempSuffix, path, content))
	w, _, err := Open(disk, "wal")
	if err != nil {
		return // the log was refused, and not changed
	}
	must(t, w.Close())
	if _, err := Load(disk, "wal"); err != nil && !errors.Is(err, ErrNotFound) {
		t.Errorf("what was opened and repaired cannot be read: %v", err)
	}
}
