package simulation

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"slices"
	"sync"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// seen holds observations that must stay true for the rest of the run.
type seen struct {
	applied map[*server.Server]uint64
	revs    map[*server.Server]int64
	hashes  map[state]hashed
	role    string // the newest one that was added
	// transfers receives a value when a leader begins a state transfer, if a step is waiting for that.
	transfers chan struct{}
	log       struct {
		sync.Mutex
		leaders   map[uint64]uint64       // by term
		revisions map[uint64]int64        // by index
		parts     map[uint64]parts        // by index
		appended  map[uint64][]appended   // by index
		written   map[int64]int64         // the seconds of revisions
		led       map[*cluster.Member]won // the last term that each machine has won
		apart     map[*cluster.Member]bool
		// snapshots has the index of the last snapshot that raft has accepted on each member, or has started from.
		snapshots      map[*cluster.Member]uint64
		configurations map[*cluster.Member]string // see mayHaveSwitched
	}
}

// state identifies a history by its last revision and its compacted revision.
type state struct{ revision, floor int64 }

// won is a term that the member with an ID has won.
type won struct{ id, term uint64 }

type hashed struct {
	hash uint32
	by   string
}

func newSeen() *seen {
	s := &seen{applied: map[*server.Server]uint64{}, revs: map[*server.Server]int64{}, hashes: map[state]hashed{}}
	s.transfers, s.log.apart = make(chan struct{}), map[*cluster.Member]bool{}
	s.log.snapshots, s.log.configurations = map[*cluster.Member]uint64{}, map[*cluster.Member]string{}
	s.forgetCluster()
	return s
}

// forgetCluster is called before a new cluster is founded, which has a new log.
func (s *seen) forgetCluster() {
	s.log.Lock()
	defer s.log.Unlock()
	s.log.leaders, s.log.revisions = map[uint64]uint64{}, map[uint64]int64{}
	s.log.appended, s.log.written = map[uint64][]appended{}, map[int64]int64{}
	s.log.parts, s.log.led = map[uint64]parts{}, map[*cluster.Member]won{}
}

// forgetDisk is called when a machine has lost its log, and with it its term.
func (s *seen) forgetDisk(m *cluster.Member) {
	s.log.Lock()
	defer s.log.Unlock()
	delete(s.log.led, m)
}

// setApart tells checkEvent whether a machine has another log than the cluster.
func (s *seen) setApart(m *cluster.Member, apart bool) {
	s.log.Lock()
	defer s.log.Unlock()
	s.log.apart[m] = apart
}

// stopped reports whether a server has stopped on its own, as a removed member does.
func stopped(s *server.Server) bool { return closed(s.Done()) }

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// check checks the invariants on every running member.
func (r *run) check() {
	r.t.Helper()
	lowest := int64(0)
	for _, m := range r.up() {
		s := m.Server()
		if s == nil || stopped(s) && r.machines != nil && errors.Is(s.Err(), server.ErrStartAgain) {
			continue // the machine was removed from the cluster, and joins again
		}
		if stopped(s) && r.decay != nil && m == r.decay.victim {
			continue // see awaitRepair
		}
		if stopped(s) {
			r.t.Fatalf("%s stopped unexpectedly: %v", m.Name, s.Err())
		}
		if applied := s.Applied(); applied < r.seen.applied[s] {
			r.t.Fatalf("%s: the applied index decreased from %d to %d", m.Name, r.seen.applied[s], applied)
		} else {
			r.seen.applied[s] = applied
		}
		rev := s.Revision()
		if rev < r.seen.revs[s] {
			r.t.Fatalf("%s: the revision decreased from %d to %d", m.Name, r.seen.revs[s], rev)
		}
		r.seen.revs[s] = rev
		if lowest == 0 || rev < lowest {
			lowest = rev
		}
	}
	for _, m := range r.up() {
		if !r.suspects.isHarmed(m.Name) { // otherwise, a hash would find the damage before any client
			r.checkHash(m, lowest)
			r.checkTimes(m)
			r.verifyMeanwhile(m)
		}
	}
	r.checkSeals()
	if r.backups != nil {
		r.checkBackups()
	}
}

// checkEvent checks that each term is won only once, and that each index has one state, on all members and across
// restarts. Members call it.
func (r *run) checkEvent(m *cluster.Member, e raftnode.Event) {
	if e.Kind == raftnode.Applied {
		r.checkConfiguration(m, e.Index)
	}
	s := &r.seen.log
	s.Lock()
	defer s.Unlock()
	switch {
	case e.Kind == raftnode.Replaced:
		s.snapshots[m] = e.Index
	case r.t.Failed() || s.apart[m]:
	case e.Kind == raftnode.Appended:
		r.noteAppendLocked(m, e)
	case e.Kind == raftnode.Sending:
		routine.Signal(r.seen.transfers)
	case e.Kind == raftnode.Stood && e.Standing.Role == "leader":
		if first, known := s.leaders[e.Standing.Term]; known {
			r.t.Errorf("term %d is won twice: by %x, and then by %x", e.Standing.Term, first, e.Node)
		}
		s.leaders[e.Standing.Term], s.led[m] = e.Node, won{e.Node, e.Standing.Term}
	case e.Kind == raftnode.Stood && e.Node == s.led[m].id && e.Standing.Term < s.led[m].term:
		r.t.Errorf("%s is back in term %d, so it could win term %d twice", m.Name, e.Standing.Term, s.led[m].term)
	case e.Kind == raftnode.Applied:
		if before, known := s.revisions[e.Index]; known && before != e.Revision {
			r.t.Errorf("%s has revision %d at index %d, which had revision %d", m.Name, e.Revision, e.Index, before)
		}
		s.revisions[e.Index] = e.Revision
		r.checkPartsLocked(m, e.Index)
		r.checkTimeLocked(m, e)
	}
}

// addRole tries to add a role through any member but one. No hash of the history includes the roles.
func (r *run) addRole(except *cluster.Member) {
	others := slices.DeleteFunc(r.up(), func(m *cluster.Member) bool { return m == except })
	if len(others) == 0 || r.backups != nil { // a restore would remove the role
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.pace.patience)
	defer cancel()
	name := fmt.Sprint("role-", r.rng.Uint32())
	if _, err := others[0].Client().RoleAdd(ctx, name); err == nil {
		r.seen.role = name
	}
}

// checkRoles checks that the voters of a healthy cluster have the newest role.
func (r *run) checkRoles() {
	r.t.Helper()
	for _, m := range r.up() {
		if r.seen.role != "" && m.IsVoter() {
			if _, err := m.Client().RoleGet(r.t.Context(), r.seen.role); err != nil {
				r.t.Fatalf("%s does not return %s: %v", m.Name, r.seen.role, err)
			}
		}
	}
}

// checkHash compares a member's history with all histories in this run that had the same last and compacted revisions.
func (r *run) checkHash(m *cluster.Member, rev int64) {
	ctx, cancel := context.WithTimeout(context.Background(), r.pace.patience)
	defer cancel()
	s := m.Server()
	if s == nil {
		return
	}
	h, err := s.HashKV(ctx, rev)
	if err != nil {
		return // this member has compacted meanwhile, or is installing a state transfer
	}
	r.compareHash(state{rev, h.CompactRevision}, hashed{h.Hash, m.Name})
}

func (r *run) compareHash(at state, now hashed) {
	before, known := r.seen.hashes[at]
	if known && before.hash != now.hash {
		r.t.Fatalf("the history %+v has hash %08x on %s and %08x on %s", at, before.hash, before.by, now.hash, now.by)
	}
	r.seen.hashes[at] = now
}

// checkLogs compares the log entries of all members after they have stopped.
func (r *run) checkLogs(members []*cluster.Member) {
	r.t.Helper()
	type entry struct {
		what string
		by   string
	}
	entries := map[uint64]entry{}
	for _, m := range members {
		rec, err := wal.Load(vfs.OS{}, filepath.Join(m.DataDir(), "member", "wal"))
		if err != nil {
			r.t.Fatalf("log of %s: %v", m.Name, err)
		}
		for _, e := range rec.Entries {
			if e.GetIndex() > rec.HardState.GetCommit() {
				break
			}
			now := entry{describe(e), m.Name}
			if before, known := entries[e.GetIndex()]; known && before.what != now.what {
				r.t.Fatalf("entry %d differs: %s on %s, %s on %s", e.GetIndex(), before.what, before.by, now.what, now.by)
			}
			entries[e.GetIndex()] = now
		}
	}
}

func describe(e *raftpb.Entry) string {
	return fmt.Sprintf("%v of term %d, %d bytes, %08x", e.GetType(), e.GetTerm(), len(e.GetData()), crc32.ChecksumIEEE(e.GetData()))
}
