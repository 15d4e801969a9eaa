package simulation

import (
	"slices"

	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// A revision is dated by the clock of the leader, at the moment when it appends the entry. Each member must have this
// time, whether it has applied the entry at once, after a crash, or never because it has received the state.

// appended is the moment at which the leader of a term has appended an entry.
type appended struct {
	term   uint64
	second int64
}

// noteAppendLocked records the clock of the first member that appends an entry, which is the leader.
func (r *run) noteAppendLocked(m *cluster.Member, e raftnode.Event) {
	log := &r.seen.log
	for _, entry := range e.Entries {
		index, term := entry.GetIndex(), entry.GetTerm()
		if !slices.ContainsFunc(log.appended[index], func(a appended) bool { return a.term == term }) {
			log.appended[index] = append(log.appended[index], appended{term, m.Clock().Unix()})
		}
	}
}

// checkTimeLocked checks the times of the revisions of an entry that a member has just applied.
func (r *run) checkTimeLocked(m *cluster.Member, e raftnode.Event) {
	log, s := &r.seen.log, m.Server()
	before, known := log.revisions[e.Index-1]
	if s == nil || stopped(s) || !known || before == e.Revision || log.appended[e.Index] == nil {
		return
	}
	table := s.Replica().Machine.Times.Table(before)
	for _, rev := range []int64{before + 1, e.Revision} {
		from, to := table.Of(rev)
		fits := func(a appended) bool { return from <= a.second && a.second <= to }
		if !slices.ContainsFunc(log.appended[e.Index], fits) {
			r.t.Errorf("%s dates revision %d to the seconds %d to %d, but entry %d was appended at %v",
				m.Name, rev, from, to, e.Index, log.appended[e.Index])
		} else if from == to {
			log.written[rev] = from
		}
	}
}

// checkTimes checks that a member still has the time of each revision that checkTimeLocked has seen.
func (r *run) checkTimes(m *cluster.Member) {
	log, s := &r.seen.log, m.Server()
	log.Lock()
	defer log.Unlock()
	if s == nil || log.apart[m] || r.t.Failed() {
		return
	}
	table := s.Replica().Machine.Times.Table(0)
	for rev, second := range log.written {
		if from, to := table.Of(rev); rev <= table.Current && (second < from || second > to) {
			r.t.Errorf("%s dates revision %d to the seconds %d to %d, want %d", m.Name, rev, from, to, second)
			return
		}
	}
}
