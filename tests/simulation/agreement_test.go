package simulation

import (
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/server/state/replica"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// The hash of a history includes neither the leases, nor the users, nor the members. The checks in this file compare
// these parts at each index of the log.

// parts describes these parts of the state, as one member had them in memory after it had applied an entry.
type parts struct {
	leases, users, members, configuration string
	by                                    string
}

func describeParts(state *replica.State) parts {
	var leases, users, members strings.Builder
	for _, id := range slices.Sorted(slices.Values(state.Lessor.List())) {
		keys, _ := state.Lessor.Keys(id) // the lease exists
		fmt.Fprintf(&leases, "%x:%q ", id, slices.Sorted(slices.Values(keys)))
	}
	fmt.Fprint(&users, "revision ", state.Auth.Revision(), ", roles ", state.Auth.RoleList())
	for _, name := range state.Auth.UserList() {
		roles, err := state.Auth.UserGet(state.Auth.Root(), name)
		fmt.Fprintf(&users, ", %s:%v:%v", name, roles, err)
	}
	// A start takes missing names from raft's snapshot file, which may be ahead of its index. They decide nothing.
	for _, m := range state.Cluster.Members() {
		fmt.Fprintf(&members, "%x:%v ", m.ID, m.PeerURLs)
	}
	return parts{
		leases: leases.String(), users: users.String(), members: members.String(),
		configuration: describeConfiguration(state.Cluster.ConfState()),
	}
}

func describeConfiguration(c *raftpb.ConfState) string {
	voters, learners := slices.Sorted(slices.Values(c.GetVoters())), slices.Sorted(slices.Values(c.GetLearners()))
	return fmt.Sprintf("the voters %x and the learners %x", voters, learners)
}

// checkPartsLocked compares the state of a member with the one that others have had at the same index. The member's
// applier calls it, so the state does not change meanwhile.
func (r *run) checkPartsLocked(m *cluster.Member, index uint64) {
	s := m.Server()
	if s == nil || stopped(s) {
		return // the event is from a server whose start has not returned yet
	}
	own := describeParts(s.Replica())
	before, known := r.seen.log.parts[index]
	if own.by = before.by; known && own != before {
		r.t.Errorf("the members disagree at index %d:\n%s has %+v\nand it was %+v", index, m.Name, own, before)
	}
	own.by = m.Name
	r.seen.log.parts[index] = own
}

// checkConfiguration checks that raft counts the votes of the applied members. The applier of the member calls it after
// each entry and each snapshot, so no change is being applied. Only a later snapshot may be ahead of it.
//
// A check between the steps would come too late, because the next state transfer often corrects raft.
func (r *run) checkConfiguration(m *cluster.Member, index uint64) {
	s := m.Server()
	if s == nil || stopped(s) {
		return
	}
	applied := describeConfiguration(s.Replica().Cluster.ConfState())
	if !r.seen.mayHaveSwitched(m, index, applied) { // asking the loop after each entry would hold the applier back
		return
	}
	got := describeConfiguration(s.Raft().ConfState)
	r.seen.log.Lock()
	defer r.seen.log.Unlock()
	if got != applied && r.seen.log.snapshots[m] <= index && !r.t.Failed() {
		r.t.Errorf("raft on %s has %s, but its state at index %d has %s", m.Name, got, index, applied)
	}
}

// mayHaveSwitched reports whether a member has just applied a snapshot, or has another configuration than at the
// previous call.
func (s *seen) mayHaveSwitched(m *cluster.Member, index uint64, configuration string) bool {
	s.log.Lock()
	defer s.log.Unlock()
	before := s.log.configurations[m]
	s.log.configurations[m] = configuration
	return configuration != before || index == s.log.snapshots[m]
}
