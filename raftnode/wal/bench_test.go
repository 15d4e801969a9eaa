package wal

import (
	"fmt"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/tests/support/proctime"
)

// BenchmarkSync makes single entries durable on a real disk, with and without zeroes ahead of them.
func BenchmarkSync(b *testing.B) {
	for _, fill := range []bool{true, false} {
		b.Run(fmt.Sprint("fill=", fill), func(b *testing.B) {
			w, err := create(vfs.OS{}, b.TempDir(), testMetadata, Options{NoFill: !fill})
			must(b, err)
			defer w.Close()
			entries := []*raftpb.Entry{entry(1, 1, strings.Repeat("x", 4000))}
			proctime.Loop(b, nil, func() {
				must(b, w.Append(nil, entries, nil))
				must(b, w.Sync())
			})
		})
	}
}

// BenchmarkLoad reads the WAL of a new member, whose only segment is almost empty.
func BenchmarkLoad(b *testing.B) {
	dir := b.TempDir()
	w, err := create(vfs.OS{}, dir, testMetadata, Options{})
	must(b, err)
	must(b, w.Close())
	proctime.Loop(b, nil, func() {
		w, _, err := Open(vfs.OS{}, dir)
		must(b, err)
		must(b, w.Close())
	})
}
