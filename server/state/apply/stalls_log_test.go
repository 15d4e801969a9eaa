package apply

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
	"github.com/upkeep-kv/upkeep/raftnode"
)

// randomLog is a log, and its effects on an undisturbed member.
type randomLog struct {
	// By index:
	entries map[uint64][]*pb.InternalRaftRequest
	staged  map[uint64]*image // the files of online restores
	leases  map[uint64]string // see describeLeases

	// By revision:
	events  map[int64][]*mvccpb.Event
	sums    map[int64]uint32 // see sumOfPairs
	skipped map[int64]bool   // the revisions that online restores have left out
	hashes  map[hashedRange]uint32
}

// hashedRange is the part of the history that a hash covers.
type hashedRange struct{ compacted, revision int64 }

func newRandomLog(t *testing.T, rng *rand.Rand, entries uint64) *randomLog {
	m := machineSettings{backend: backend.Config{Path: filepath.Join(t.TempDir(), "db")}}.open(t)
	defer func() { must(t, m.shutDown()) }()
	l := &randomLog{
		entries: map[uint64][]*pb.InternalRaftRequest{}, staged: map[uint64]*image{}, leases: map[uint64]string{},
		events: map[int64][]*mvccpb.Event{}, sums: map[int64]uint32{}, skipped: map[int64]bool{},
		hashes: map[hashedRange]uint32{},
	}
	var saved *image
	for index := uint64(1); index <= entries; index++ {
		if rng.IntN(50) == 0 {
			saved = takeImage(t, m)
		}
		if saved != nil && rng.IntN(150) == 0 {
			l.staged[index], l.skipped[m.Store.Revision()+1] = saved, true
			saved.writeTo(t, m.Staged(""))
			l.add(t, m, index, &pb.InternalRaftRequest{OnlineRestore: &pb.OnlineRestoreRequest{}})
		} else {
			for range 1 + rng.IntN(3) {
				l.add(t, m, index, randomCommand(rng, m.Store.Revision()))
			}
		}
		l.leases[index] = describeLeases(m)
	}
	return l
}

// add adds a command to the entry at index. It applies the command alone, to record the state after it.
func (l *randomLog) add(t *testing.T, m *machine, index uint64, command *pb.InternalRaftRequest) {
	l.entries[index] = append(l.entries[index], command)
	before := m.Store.Revision()
	m.apply(command)
	rev := m.Store.Revision()
	if rev == before+1 {
		_, err := m.Store.Events(rev, 1, func(rev int64, events []*mvccpb.Event) error {
			l.events[rev] = events
			return nil
		})
		must(t, err)
	}
	txn, err := m.Store.Read(rev)
	must(t, err)
	defer txn.Close()
	l.sums[rev], err = sumOfPairs(t.Context(), txn)
	must(t, err)
	hash, err := m.Store.ReadHashKV(t.Context(), rev)
	must(t, err)
	l.hashes[hashedRange{hash.CompactRevision, rev}] = hash.Hash
}

// applyUpTo applies the entries that m lacks, up to index or the end of the log.
func (l *randomLog) applyUpTo(t *testing.T, m *machine, index uint64) {
	for m.index < min(index, uint64(len(l.entries))) {
		if staged := l.staged[m.index+1]; staged != nil {
			staged.writeTo(t, m.Staged(""))
		}
		for _, r := range m.apply(l.entries[m.index+1]...) {
			if errors.As(r.Err, new(*raftnode.FatalError)) {
				t.Fatalf("entry %d: %v", m.index, r.Err)
			}
		}
	}
}

// restoresBetween reports whether an entry in (from, to] is an online restore.
func (l *randomLog) restoresBetween(from, to uint64) bool {
	for index := range l.staged {
		if from < index && index <= to {
			return true
		}
	}
	return false
}

// sumOfPairs returns a checksum of all pairs, and of their number.
func sumOfPairs(ctx context.Context, txn *mvcc.ReadTxn) (sum uint32, err error) {
	all, err := txn.Range(ctx, []byte{0}, []byte{0}, mvcc.RangeOptions{})
	if err != nil {
		return 0, err
	}
	for _, kv := range all.KVs {
		data, err := kv.MarshalVT()
		if err != nil {
			return 0, err
		}
		sum = crc32.Update(sum, crc32.IEEETable, data)
	}
	return sum + uint32(all.Count), nil
}

// describeLeases returns the IDs of the leases with their keys.
func describeLeases(m *machine) (text string) {
	for _, id := range m.Lessor.List() {
		keys, _ := m.Lessor.Keys(id) // the lease was just listed
		text += fmt.Sprint(id, keys)
	}
	return text
}

// The commands use the keys k000 to k399, and the leases 1 to 4.
const randomKeys, randomLeases = 400, 4

func numberedKey(n int) []byte { return fmt.Appendf(nil, "k%03d", n) }

// randomCommand returns a command for a store at the given revision. Apply may refuse it.
func randomCommand(rng *rand.Rand, revision int64) *pb.InternalRaftRequest {
	putOf := func(key int) *pb.PutRequest {
		return &pb.PutRequest{Key: numberedKey(key), Value: bytes.Repeat([]byte{byte(revision)}, rng.IntN(300))}
	}
	id := 1 + rng.Int64N(randomLeases)
	switch percent := rng.IntN(100); {
	case percent < 35:
		return &pb.InternalRaftRequest{Put: putOf(rng.IntN(randomKeys))}
	case percent < 55:
		leased := putOf(rng.IntN(randomKeys))
		leased.Lease = id
		return &pb.InternalRaftRequest{Put: leased}
	case percent < 75:
		txn := &pb.TxnRequest{}
		for _, key := range rng.Perm(randomKeys)[:1+rng.IntN(30)] {
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: putOf(key)}})
		}
		return &pb.InternalRaftRequest{Txn: txn}
	case percent < 87:
		from := rng.IntN(randomKeys)
		to := from + 1 + rng.IntN(1<<rng.IntN(9))
		return &pb.InternalRaftRequest{
			DeleteRange: &pb.DeleteRangeRequest{Key: numberedKey(from), RangeEnd: numberedKey(to)},
		}
	case percent < 93:
		return &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: id, TTL: 60}}
	case percent < 97:
		return &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: id}}
	}
	retained := rng.Int64N(1 << rng.IntN(8))
	return &pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: max(1, revision-retained)}}
}
