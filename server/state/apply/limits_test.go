package apply

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/mvcc"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// limitedMachine is a machine that counts the keys under each limit in the background, as a member does.
type limitedMachine struct {
	*machine
	t    *testing.T
	db   string
	stop func()
}

func newLimitedMachine(t *testing.T) *limitedMachine {
	m := &limitedMachine{t: t, db: filepath.Join(t.TempDir(), "db")}
	m.open()
	t.Cleanup(func() { m.stop() })
	return m
}

func (m *limitedMachine) open() {
	m.machine = newMachine(m.t, m.db)
	ctx, cancel := context.WithCancel(context.Background())
	var counting sync.WaitGroup
	counting.Go(func() {
		m.Limits.Count(ctx, func(ctx context.Context, from, end []byte) ([]*mvccpb.KeyValue, error) {
			found, err := m.Store.Range(ctx, from, end, mvcc.RangeOptions{Limit: 3, NoCount: true})
			if err != nil {
				return nil, err
			}
			time.Sleep(200 * time.Microsecond) // lets keys change after they were read and before they are counted
			return found.KVs, nil
		})
	})
	m.stop = func() { cancel(); counting.Wait() }
}

func (m *limitedMachine) close() {
	m.stop()
	m.Store.Close()
	if err := m.Backend.Close(); err != nil {
		m.t.Fatal(err)
	}
}

// check compares the recorded usage of each limit with the stored keys.
func (m *limitedMachine) check(after string) {
	m.t.Helper()
	found, err := m.Store.Range(context.Background(), []byte{0}, []byte{0}, mvcc.RangeOptions{})
	if err != nil {
		m.t.Fatal(err)
	}
	for {
		uses, counting := m.Limits.Uses(), false
		for _, use := range uses {
			counting = counting || use.Counting
		}
		if counting {
			time.Sleep(100 * time.Microsecond)
			continue
		}
		if len(uses) != len(m.Schedule.Now().Limits) {
			m.t.Fatalf("after %s: %d limits are in force, want %d", after, len(uses), len(m.Schedule.Now().Limits))
		}
		for _, use := range uses {
			var size, keys int64
			for _, kv := range found.KVs {
				if bytes.HasPrefix(kv.Key, use.Limit.Prefix) {
					size += int64(len(kv.Key) + len(kv.Value))
					keys++
				}
			}
			if use.Bytes != size || use.Keys != keys {
				m.t.Fatalf("after %s: %q has %d bytes and %d keys, want %d and %d", after, use.Limit.Prefix, use.Bytes, use.Keys, size, keys)
			}
		}
		return
	}
}

// TestLimitsMatchTheStoredKeys checks that the recorded usage of each limit matches the stored keys, after random
// changes of keys and limits.
func TestLimitsMatchTheStoredKeys(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 1))
			m := newLimitedMachine(t)
			saved := "" // path of an older copy of the database
			what := "the start"
			for step := range 600 {
				switch n := rng.IntN(200); {
				case n == 0:
					what = "a restart"
					m.close()
					m.open()
				case n == 1:
					what = "a state transfer"
					m.transfer(rng)
				case n == 2:
					saved = m.save()
				case n == 3 && saved != "":
					what = "an online restore"
					m.restore(saved)
				case n < 12:
					what = "a change of a limit"
					m.apply(randomLimit(rng))
				default:
					m.apply(randomWrite(rng, m.Store.Revision()))
				}
				if step%10 == 0 {
					m.check(fmt.Sprintf("step %d; the last operation that was not a write was %s", step, what))
				}
			}
		})
	}
}

// save returns the path of a copy of the database.
func (m *limitedMachine) save() string {
	m.close()
	data, err := os.ReadFile(m.db)
	if err != nil {
		m.t.Fatal(err)
	}
	path := filepath.Join(m.t.TempDir(), "saved")
	if err := os.WriteFile(path, data, 0o600); err != nil {
		m.t.Fatal(err)
	}
	m.open()
	return path
}

// transfer replaces the state with that of a member that has applied more entries.
func (m *limitedMachine) transfer(rng *rand.Rand) {
	ahead := newMachine(m.t, m.save())
	for range 20 {
		ahead.apply(randomWrite(rng, ahead.Store.Revision()))
	}
	ahead.apply(randomLimit(rng))
	ahead.Store.Close()
	if err := ahead.Backend.Close(); err != nil {
		m.t.Fatal(err)
	}
	if err := m.Restore(ahead.Backend.Path(), ahead.index, 1); err != nil {
		m.t.Fatal(err)
	}
	m.index = ahead.index
}

func (m *limitedMachine) restore(saved string) {
	data, err := os.ReadFile(saved)
	if err != nil {
		m.t.Fatal(err)
	}
	if err := os.WriteFile(m.Staged(""), data, 0o600); err != nil {
		m.t.Fatal(err)
	}
	restore := &pb.OnlineRestoreRequest{NewestRevision: m.Store.Revision()}
	if result := m.apply(&pb.InternalRaftRequest{OnlineRestore: restore})[0]; result.Err != nil {
		m.t.Fatal(result.Err)
	}
}

func randomLimit(rng *rand.Rand) *pb.InternalRaftRequest {
	prefixes := []string{"", "a", "a/", "a/1", "b/", "\xff"}
	change := &schedulepb.SetLimit{Prefix: []byte(prefixes[rng.IntN(len(prefixes))]), Bytes: new(int64(rng.IntN(3))), Keys: new(int64(rng.IntN(3)))}
	return &pb.InternalRaftRequest{Maintenance: &schedulepb.Command{Action: &schedulepb.Command_SetLimit{SetLimit: change}}}
}

func randomKey(rng *rand.Rand) []byte {
	return fmt.Appendf(nil, "%s%d", []string{"a", "a/", "b/", "c", "\xff"}[rng.IntN(5)], rng.IntN(12))
}

func randomWrite(rng *rand.Rand, revision int64) *pb.InternalRaftRequest {
	put := func() *pb.PutRequest {
		return &pb.PutRequest{Key: randomKey(rng), Value: make([]byte, rng.IntN(100)), Lease: int64(rng.IntN(3))}
	}
	remove := func() *pb.DeleteRangeRequest {
		r := &pb.DeleteRangeRequest{Key: randomKey(rng)}
		if rng.IntN(2) == 0 {
			r.RangeEnd = randomKey(rng)
		}
		return r
	}
	switch rng.IntN(20) {
	case 0:
		return &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 1 + int64(rng.IntN(2)), TTL: 60}}
	case 1: // the command that a leader proposes when a lease has expired
		return &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: 1 + int64(rng.IntN(2))}}
	case 2:
		return &pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: revision - int64(rng.IntN(10))}}
	case 3, 4:
		return &pb.InternalRaftRequest{DeleteRange: remove()}
	case 5, 6, 7:
		var ops []*pb.RequestOp
		for range rng.IntN(5) {
			if rng.IntN(2) == 0 {
				ops = append(ops, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put()}})
			} else {
				ops = append(ops, &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: remove()}})
			}
		}
		return &pb.InternalRaftRequest{Txn: &pb.TxnRequest{Success: ops}}
	}
	return &pb.InternalRaftRequest{Put: put()}
}
