package apply

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/tests/support/proctime"
)

// BenchmarkSaturated decodes and applies puts of random keys without a pause, and commits them to the database. It has no clients, log or
// metrics. The keys and the size of the values are those of the row "put" in tests/e2e/bench.
func BenchmarkSaturated(b *testing.B) {
	const keys, perEntry, valueBytes = 100_000, 100, 256
	m := newMachine(b, filepath.Join(b.TempDir(), "db"))
	random := rand.New(rand.NewPCG(1, 1))
	entries := make([][]byte, keys/perEntry)
	order := random.Perm(keys)
	for i := range entries {
		entry := &pb.InternalRaftRequest{}
		for _, key := range order[i*perEntry:][:perEntry] {
			entry.Batch = append(entry.Batch, &pb.InternalRaftRequest{
				Header: &pb.RequestHeader{ID: random.Uint64()},
				Put:    &pb.PutRequest{Key: fmt.Appendf(nil, "load/%010d", key), Value: make([]byte, valueBytes)},
			})
		}
		var err error
		if entries[i], err = entry.MarshalVT(); err != nil {
			b.Fatal(err)
		}
	}
	applyAll := func() {
		log := make([]*raftpb.Entry, len(entries))
		for i, data := range entries {
			m.index++
			log[i] = &raftpb.Entry{Index: new(m.index), Term: new(uint64(1)), Data: data}
		}
		if _, err := raftnode.Replay(m, nil, log); err != nil {
			b.Fatal(err)
		}
	}
	applyAll() // creates the keys
	proctime.Loop(b, nil, applyAll)
	b.ReportMetric(float64(b.N*keys)/b.Elapsed().Seconds(), "puts/s")
}
