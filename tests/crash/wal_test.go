package crash

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

const walDir = "data/member/wal"

// walOptions makes segments so small that each run uses many of them.
var walOptions = wal.Options{SegmentBytes: 6 << 10}

// logRecord is one appended record: an entry, a hard state or a snapshot record. A state transfer counts as a single
// record, because a crash must keep all of it or nothing. It has a snapshot record, a hard state, and any entries.
type logRecord struct {
	entry       *raftpb.Entry
	state       *raftpb.HardState
	snapshot    *walpb.Snapshot
	transferred []*raftpb.Entry
}

// history is the model of a log: all records that were appended to it, and when they were acknowledged. A recovered log
// must hold a prefix of these records that includes all acknowledged ones.
type history struct {
	records []logRecord
	// Each moment contains a number of disk operations, and how many records had been appended and acknowledged after
	// these operations.
	moments []moment
	// described caches the results of describe.
	described map[int]string
}

type moment struct{ at, appended, acknowledged int }

func (h *history) note(at, acknowledged int) {
	h.moments = append(h.moments, moment{at, len(h.records), acknowledged})
}

// bounds returns the minimum and the maximum number of records that a log may have after a power cut. The cut follows
// the given number of disk operations.
func (h *history) bounds(operation int) (acknowledged, appended int) {
	for _, m := range h.moments {
		if m.at <= operation {
			acknowledged, appended = m.acknowledged, m.appended
		}
	}
	return acknowledged, appended
}

// describe returns the expected content of a log after the first n records. The implementation is as simple as
// possible, because the tests compare package wal with it.
func (h *history) describe(n int) string {
	if s, ok := h.described[n]; ok {
		return s
	}
	state, start := &raftpb.HardState{}, &walpb.Snapshot{}
	var base uint64 // the index before ents
	var ents []*raftpb.Entry
	for _, r := range h.records[:n] {
		switch {
		case r.entry != nil:
			ents = append(ents[:r.entry.GetIndex()-base-1], r.entry)
		case r.snapshot == nil:
			state = r.state
		case r.state == nil:
			start = r.snapshot
		default:
			state, start = r.state, r.snapshot
			base, ents = start.GetIndex(), slices.Clone(r.transferred)
		}
	}
	text := describe(state, start, ents[start.GetIndex()-base:])
	if h.described == nil {
		h.described = map[int]string{}
	}
	h.described[n] = text
	return text
}

func describe(hs *raftpb.HardState, start *walpb.Snapshot, ents []*raftpb.Entry) string {
	var b strings.Builder
	fmt.Fprintf(&b, "term %d vote %x commit %d snapshot %d/%d:", hs.GetTerm(), hs.GetVote(), hs.GetCommit(),
		start.GetIndex(), start.GetTerm())
	for _, e := range ents {
		fmt.Fprintf(&b, " %d/%d=%x", e.GetIndex(), e.GetTerm(), sum(e.GetData()))
	}
	return b.String()
}

func sum(b []byte) uint32 {
	h := uint32(2166136261)
	for _, c := range b {
		h = (h ^ uint32(c)) * 16777619
	}
	return h ^ uint32(len(b))<<16
}

// walRun appends random records to a log, in the way that raft does.
type walRun struct {
	t    testing.TB
	rng  *rand.Rand
	disk *Recorder
	log  *wal.WAL
	history
	acknowledged int

	term, commit, last, snap uint64
	// unsynced is true if some appended records have not been synced.
	unsynced bool
}

func newWALRun(t testing.TB, seed uint64) *walRun {
	w := &walRun{t: t, rng: rand.New(rand.NewPCG(seed, 7)), disk: recorderWith(t, "data/member"), term: 1}
	md := &walpb.Metadata{NodeID: new(uint64(0xa)), ClusterID: new(uint64(0xc))}
	must(t, wal.Bootstrap(w.disk, walDir, md, wal.BootstrapState{}))
	w.note(w.disk.Now(), 0)
	w.open()
	return w
}

func (w *walRun) open() {
	var err error
	w.log, _, err = wal.Open(w.disk, walDir, walOptions)
	must(w.t, err)
}

// payload returns random bytes, equal bytes, zeros, or a piece of the log itself.
func (w *walRun) payload() []byte {
	size := w.rng.IntN(200)
	switch w.rng.IntN(10) {
	case 0:
		size = 600 + w.rng.IntN(3000)
	case 1:
		size = 0
	}
	data := make([]byte, size)
	switch w.rng.IntN(5) {
	case 0:
	case 1:
		data = w.ownBytes(size)
	case 2:
		copy(data, bytes.Repeat([]byte{'v'}, size))
	default:
		for i := range data {
			data[i] = byte(w.rng.Uint32())
		}
	}
	return data
}

// ownBytes returns a piece of a log file. The test writes it as the content of a new record, to see whether a recovery
// mistakes this content for older records.
func (w *walRun) ownBytes(size int) []byte {
	names, err := w.disk.ReadDir(walDir)
	must(w.t, err)
	for _, e := range names {
		if strings.HasSuffix(e.Name(), ".wal") {
			content, err := vfs.ReadFile(w.disk, walDir+"/"+e.Name())
			must(w.t, err)
			at := w.rng.IntN(max(1, len(content)/2))
			return content[at:min(len(content), at+size)]
		}
	}
	return nil
}

func (w *walRun) append(hs *raftpb.HardState, ents []*raftpb.Entry, snap *walpb.Snapshot) {
	switch {
	case snap != nil:
		w.records = append(w.records, logRecord{snapshot: snap, transferred: ents, state: hs})
	default:
		for _, e := range ents {
			w.records = append(w.records, logRecord{entry: e})
		}
		if hs != nil {
			w.records = append(w.records, logRecord{state: hs})
		}
	}
	w.note(w.disk.Now()+1, w.acknowledged)
	must(w.t, w.log.Append(hs, ents, snap))
	w.unsynced = true
}

func (w *walRun) sync() {
	must(w.t, w.log.Sync())
	w.acknowledged, w.unsynced = len(w.records), false
	w.note(w.disk.Now(), w.acknowledged)
}

func (w *walRun) entries(n int) []*raftpb.Entry {
	var ents []*raftpb.Entry
	for range n {
		w.last++
		ents = append(ents, &raftpb.Entry{Term: new(w.term), Index: new(w.last), Data: w.payload()})
	}
	return ents
}

func (w *walRun) state() *raftpb.HardState {
	return &raftpb.HardState{Term: new(w.term), Vote: new(w.term%3 + 1), Commit: new(w.commit)}
}

// step does one random thing that raft or the owner of the log would do.
func (w *walRun) step() {
	switch w.rng.IntN(20) {
	default: // new entries, and a new commit index
		w.commit += uint64(w.rng.Int64N(int64(w.last-w.commit) + 1))
		ents := w.entries(1 + w.rng.IntN(4))
		w.append(w.state(), ents, nil)
		if w.rng.IntN(3) > 0 {
			w.sync()
		}
	case 0: // a new term
		w.term++
		w.append(w.state(), nil, nil)
		w.sync()
	case 1: // a new leader replaces the uncommitted entries
		w.term++
		w.last = w.commit + uint64(w.rng.Int64N(int64(w.last-w.commit)+1))
		w.append(w.state(), w.entries(1+w.rng.IntN(3)), nil)
		w.sync()
	case 2:
		must(w.t, w.log.Flush())
	case 3, 4: // the state machine has become durable up to some index
		if w.commit > w.snap {
			w.sync() // as in raftnode, the commit index is synced before the snapshot record
			w.snap += 1 + uint64(w.rng.Int64N(int64(w.commit-w.snap)))
			w.append(nil, nil, &walpb.Snapshot{Index: new(w.snap), Term: new(w.term)})
			w.sync()
			must(w.t, w.log.Release(w.snap))
		}
	case 5: // a state transfer from the leader replaces the log
		if w.rng.IntN(2) == 0 {
			snap, ents := w.transfer()
			w.commit, w.snap = snap.GetIndex(), snap.GetIndex()
			w.append(w.state(), ents, snap)
			w.sync()
			must(w.t, w.log.Release(w.snap))
		}
	case 6: // the process stops cleanly and starts again
		if w.rng.IntN(3) == 0 {
			w.restart()
		}
	case 7: // a crash loses the hard state of a transfer, and the member continues with its old log
		term, last := w.term, w.last
		snap, ents := w.transfer()
		must(w.t, w.log.Append(nil, ents, snap))
		w.term, w.last = term, last
		w.restart()
	}
}

// transfer returns the snapshot record of a new leader, and up to two entries after it. The snapshot is beyond the end
// of the log, or contradicts an uncommitted entry.
func (w *walRun) transfer() (*walpb.Snapshot, []*raftpb.Entry) {
	w.term++
	w.last = w.commit + 1 + w.rng.Uint64N(1<<w.rng.IntN(7))
	snap := &walpb.Snapshot{Index: new(w.last), Term: new(w.term)}
	return snap, w.entries(w.rng.IntN(3))
}

func (w *walRun) restart() {
	must(w.t, w.log.Close())
	w.acknowledged = len(w.records)
	w.note(w.disk.Now(), w.acknowledged)
	w.open()
}

// check recovers a log from the disk that a cut has left, and compares it with the model. It returns the number of
// records that survived.
func (w *walRun) check(disk vfs.FS, at int) (kept int, err error) {
	acknowledged, appended := w.bounds(at)
	exists, err := wal.Exists(disk, walDir)
	if err != nil {
		return 0, err
	}
	if !exists {
		if len(w.moments) > 0 && at >= w.moments[0].at {
			return 0, fmt.Errorf("the log is missing")
		}
		return 0, nil
	}
	log, rec, err := wal.Open(disk, walDir, walOptions)
	if err != nil {
		return 0, fmt.Errorf("the log does not open: %w", err)
	}
	got := describe(rec.HardState, rec.Snapshot, rec.Entries)
	for kept = acknowledged; kept <= appended; kept++ {
		if w.describe(kept) == got {
			return kept, w.appendAndRead(disk, log, rec)
		}
	}
	return 0, fmt.Errorf("recovered\n  %s\nwant a state between the acknowledged one\n  %s\nand the last written one\n  %s",
		got, w.describe(acknowledged), w.describe(appended))
}

// appendAndRead appends an entry to a recovered log and reads the whole log back.
func (w *walRun) appendAndRead(disk vfs.FS, log *wal.WAL, rec *wal.Recovered) error {
	next := rec.Snapshot.GetIndex() + uint64(len(rec.Entries)) + 1
	e := &raftpb.Entry{Term: new(rec.HardState.GetTerm() + 1), Index: new(next), Data: []byte("after the cut")}
	if err := log.Append(nil, []*raftpb.Entry{e}, nil); err != nil {
		return err
	}
	if err := log.Sync(); err != nil {
		return err
	}
	if err := log.Close(); err != nil {
		return err
	}
	again, err := wal.Load(disk, walDir)
	if err != nil {
		return fmt.Errorf("reading the log after an append: %w", err)
	}
	want := describe(rec.HardState, rec.Snapshot, append(rec.Entries, e))
	if got := describe(again.HardState, again.Snapshot, again.Entries); got != want || again.Repaired != "" {
		return fmt.Errorf("after an append the log holds\n  %s\nwant\n  %s\nrepaired: %q", got, want, again.Repaired)
	}
	return nil
}

// TestLog simulates power cuts after each operation of random runs. For some of them, it also simulates a second cut
// while the log recovers from the first one.
func TestLog(t *testing.T) {
	disks, repeated := newTally(), 0
	end := time.Now().Add(longrun.Length(t, 0))
	const wanted = 4500
	for seed := firstSeed(t); len(disks.seen) < wanted || time.Now().Before(end); seed++ {
		w := newWALRun(t, seed)
		for range 40 {
			w.step()
		}
		must(t, w.log.Close())
		for cuts := w.disk.Cuts(); cuts.Next(); {
			for choice := range uint64(4) {
				if choice > 1 {
					choice = seed*1000 + choice
				}
				acknowledged, _ := w.bounds(cuts.At())
				left := disks.disk(cuts, choice, seed, acknowledged)
				if left == nil {
					continue
				}
				if _, err := w.check(left, cuts.At()); err != nil {
					t.Fatalf("seed %d, power cut after operation %d, choice %d: %v\nbefore the cut:\n%s", seed, cuts.At(), choice, err, cuts.Recent(20))
				}
			}
			if cuts.At()%16 == int(seed%16) {
				repeated += w.cutRecovery(disks, cuts, seed)
			}
		}
	}
	disks.report(t, fmt.Sprintf("log (%d of them with a second cut during recovery)", repeated))
}

// cutRecovery simulates a second power cut during the recovery from the first one. The second recovery must find
// everything that was acknowledged before the first cut.
func (w *walRun) cutRecovery(disks *tally, first *Cuts, seed uint64) (tried int) {
	again := record(first.Disk(seed*1000 + 2))
	if _, err := w.check(again, first.At()); err != nil {
		w.t.Fatal(err)
	}
	for cuts := again.Cuts(); cuts.Next(); {
		// The recorded operations include those of appendAndRead, which appends an entry that the model does not contain. So
		// only the lower bound can be compared.
		acknowledged, _ := w.bounds(first.At())
		left := disks.disk(cuts, seed+2, seed, acknowledged)
		if left == nil {
			continue
		}
		tried++
		exists, err := wal.Exists(left, walDir)
		if err == nil && exists {
			err = w.atLeast(left, acknowledged)
		}
		if err != nil {
			w.t.Fatalf("seed %d, power cut after operation %d and again after operation %d of the recovery: %v\n%s",
				seed, first.At(), cuts.At(), err, cuts.Recent(15))
		}
	}
	return tried
}

// atLeast checks that a log opens and holds all acknowledged records.
func (w *walRun) atLeast(disk vfs.FS, acknowledged int) error {
	log, rec, err := wal.Open(disk, walDir, walOptions)
	if err != nil {
		return fmt.Errorf("the log does not open: %w", err)
	}
	defer log.Close()
	for n := acknowledged; n <= len(w.records); n++ {
		if strings.HasPrefix(describe(rec.HardState, rec.Snapshot, rec.Entries), w.describe(n)) {
			return nil
		}
	}
	return fmt.Errorf("recovered\n  %s\nwant at least the acknowledged state\n  %s", describe(rec.HardState, rec.Snapshot, rec.Entries),
		w.describe(acknowledged))
}
