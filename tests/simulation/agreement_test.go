package simulation

import (
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/server/replica"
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

// checkConfiguration checks that raft counts the votes of the applied members, unless a change or a snapshot may still
// wait for the applier.
func (r *run) checkConfiguration(m *cluster.Member) {
	r.t.Helper()
	s := m.Server()
	if s == nil {
		return
	}
	status := s.Raft()
	r.seen.log.Lock()
	applied, known := r.seen.log.parts[status.Applied]
	known = known && !r.seen.log.apart[m]
	r.seen.log.Unlock()
	if !known || status.ConfState == nil || status.Applied != status.Commit {
		return
	}
	if got := describeConfiguration(status.ConfState); got != applied.configuration {
		r.t.Fatalf("raft on %s has %s, but the state at its index %d has %s",
			m.Name, got, status.Applied, applied.configuration)
	}
}
