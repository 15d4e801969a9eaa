package boot_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// A first start, and the start after the crash that the package documentation describes.
func Example() {
	cfg := config.Default()
	root, err := os.MkdirTemp("", "boot")
	check(err)
	defer os.RemoveAll(root)
	cfg.DataDir = root
	cfg.Complete()
	dir := boot.NewDir(cfg)

	b, o := start(cfg)
	self := membership.Member{ID: o.ID, Name: cfg.Name, PeerURLs: cfg.PeerURLs()}
	applied(o.Backend, self, 41000)

	// The state at index 50000 was received from the leader. The log has a record of it, and continues after this index.
	received, err := backend.Open(backend.Config{Path: filepath.Join(dir.Snap, "000000000000c350.snap.db")})
	check(err)
	applied(received, self, 50000)
	check(received.Close())
	hard := &raftpb.HardState{Term: new(uint64(2)), Vote: new(uint64(0)), Commit: new(uint64(50001))}
	check(o.WAL.Append(hard, nil, &walpb.Snapshot{Index: new(uint64(50000)), Term: new(uint64(2))}))
	check(o.WAL.Append(hard, []*raftpb.Entry{{Index: new(uint64(50001)), Term: new(uint64(2))}}, nil))
	check(errors.Join(o.WAL.Sync(), o.WAL.Close(), b.Close()))

	b, o = start(cfg)
	check(errors.Join(o.WAL.Close(), b.Close()))

	// Output:
	// restarted: false, database: 0, log: 1 to 1
	// restarted: true, database: 50000, log: 50001 to 50001
}

// start starts a member in the same steps as the server.
func start(cfg *config.Config) (*boot.Boot, *boot.Opened) {
	b := boot.New(boot.Options{Config: cfg, Logger: zap.NewNop(), Version: "0.1.0", ClusterVersion: "3.7.0"})
	check(b.CheckFlags())
	check(b.CheckDirectory())
	check(boot.NewDir(cfg).Prepare(zap.NewNop()))
	o, err := b.Open(context.Background())
	check(err)
	index, _ := o.Backend.Durable()
	fmt.Printf("restarted: %t, database: %d, log: %d to %d\n", o.Restarted, index, o.Recovered.Snapshot.GetIndex()+1, o.End().Index)
	return b, o
}

// applied adds a member to the database, and sets the applied index.
func applied(db *backend.Backend, self membership.Member, index uint64) {
	batch := db.Begin()
	membership.New(1, 0).Apply(batch, membership.Change{Type: raftpb.ConfChangeAddNode, Member: self})
	batch.Commit(index, 2)
	check(db.Flush(context.Background()))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
