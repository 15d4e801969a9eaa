package simulation

import (
	"cmp"
	"context"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// change is the addition or the removal of a voter, which an operator pursues whatever faults there are. Each request
// may fail, and may still take effect. So the operator looks at the list of members before each one.
type change struct {
	member *cluster.Member
	leaves bool
	listed bool // the cluster has had the member, so it may be started
}

// changeMembers sends the next request of the open change. If there is none, it adds a member, or removes m.
func (r *run) changeMembers(m *cluster.Member) {
	if r.change != nil && !r.advanceChange(m) || !slices.Contains(r.c.Members(), m) {
		return
	}
	if n := len(r.c.Members()); n > 4 || n == 4 && r.rng.IntN(2) == 0 {
		if r.rng.IntN(2) == 0 {
			m = oneOf(r.rng, r.c.Members()...)
		}
		r.change = &change{member: m, leaves: true, listed: true}
		r.serveVoters()
	} else {
		r.change = &change{member: r.c.Prepare()}
		r.off[r.change.member] = true
	}
	r.advanceChange(m)
}

// operatorClient returns the client of the newest leader. If no member leads, it returns that of m, or nil if m is not
// up.
func (r *run) operatorClient(m *cluster.Member) *clientv3.Client {
	up := r.up()
	if leaders := slices.DeleteFunc(r.up(), func(m *cluster.Member) bool { return !leads(m) }); len(leaders) > 0 {
		m = slices.MaxFunc(leaders, func(a, b *cluster.Member) int {
			return cmp.Compare(a.Server().Raft().Term, b.Server().Raft().Term)
		})
	}
	if !slices.Contains(up, m) {
		return nil
	}
	return m.Client()
}

// advanceChange sends the next request of the open change, and reports whether the change was already complete.
func (r *run) advanceChange(through *cluster.Member) (complete bool) {
	client := r.operatorClient(through)
	if client == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*r.pace.heartbeat+2*r.pace.delay+4*r.syncTime)
	defer cancel()
	list, err := client.MemberList(ctx)
	if err != nil {
		r.note("list the members: %v", err)
		return false
	}
	c, m := r.change, r.change.member
	var entry, learner *pb.Member
	for _, one := range list.Members {
		if slices.Contains(one.PeerURLs, m.PeerURL()) {
			entry, c.listed = one, true
		} else if one.IsLearner {
			learner = one
		}
	}
	switch {
	case c.leaves && entry == nil, !c.leaves && entry != nil && !entry.IsLearner:
		r.closeChange()
		return true
	case c.leaves:
		_, err = client.MemberRemove(ctx, entry.ID)
		r.note("remove %s: %v", m.Name, err)
	case entry != nil:
		r.revive(m)
		_, err = client.MemberPromote(ctx, entry.ID)
		r.note("promote %s: %v", m.Name, err)
	case learner != nil:
		_, err = client.MemberRemove(ctx, learner.ID)
		r.note("remove a learner that an earlier request has left: %v", err)
	default:
		_, err = client.MemberAddAsLearner(ctx, []string{m.PeerURL()})
		r.note("add %s: %v", m.Name, err)
		if err == nil {
			c.listed = true
			r.revive(m)
		}
	}
	return false
}

func (r *run) closeChange() {
	m := r.change.member
	if r.change.leaves {
		r.kill(m)
		delete(r.off, m)
		r.c.Forget(m)
	}
	r.change, r.changed = nil, true
	r.serveVoters()
}

// serveVoters leads the clients to members that stay, and that have applied their own promotion. A learner would refuse
// their requests.
func (r *run) serveVoters() {
	voters := slices.DeleteFunc(r.up(), func(m *cluster.Member) bool {
		s := m.Server()
		return r.isChanging(m) || !slices.Contains(s.Replica().Cluster.ConfState().GetVoters(), s.ID())
	})
	if len(voters) > 0 {
		r.load.use(voters)
	}
}

// completeChange completes the open change, if there is one. All faults must be healed.
func (r *run) completeChange() {
	r.t.Helper()
	for end := time.Now().Add(progressTime + 100*r.pace.heartbeat); r.change != nil; time.Sleep(r.pace.heartbeat) {
		if time.Now().After(end) {
			r.t.Fatalf("without any fault, the operator cannot add or remove %s", r.change.member.Name)
		}
		r.advanceChange(oneOf(r.rng, r.c.Members()...))
	}
}

// isChanging reports whether the open change adds or removes m. Such a member may refuse to start: it has been removed,
// or it cannot reach a member that knows of its addition.
func (r *run) isChanging(m *cluster.Member) bool { return r.change != nil && r.change.member == m }

// isLeaving reports whether the open change removes m. Such a member may stop at any time.
func (r *run) isLeaving(m *cluster.Member) bool { return r.isChanging(m) && r.change.leaves }
