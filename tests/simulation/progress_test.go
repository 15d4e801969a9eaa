package simulation

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// progressTime is the time in which a healthy majority must complete a request. It allows for several elections, and
// for the end of a maintenance task that is open on a broken member.
const progressTime = 2 * time.Minute

// breakMinority breaks as many members as the cluster tolerates, starting with m, and leaves them broken. The others
// must serve clients and complete maintenance. A test that heals all faults first could not see that they are stuck.
func (r *run) breakMinority(m *cluster.Member) {
	r.t.Helper()
	r.quiet()
	members := append([]*cluster.Member{m}, r.without(m)...)
	tolerated := (len(members) - 1) / 2
	broken, healthy := members[:tolerated], members[tolerated:]
	for _, m := range broken {
		r.memberFault(m, oneOf(r.rng, healthy...))
	}
	time.Sleep(r.upTo(20 * r.pace.heartbeat))
	r.expectProgress(healthy, "a write and a read", writeAndRead)
	r.expectProgress(healthy, "a compaction", func(ctx context.Context, m *cluster.Member) error {
		rev := r.load.Watched()
		r.load.mayCompact(rev)
		_, err := m.Client().Compact(ctx, rev, clientv3.WithCompactPhysical())
		if errors.Is(err, rpctypes.ErrCompacted) {
			return nil // nothing was written since the last one
		}
		return err
	})
	r.expectProgress(healthy, "a defragmentation", func(ctx context.Context, m *cluster.Member) error {
		_, err := m.Client().Defragment(ctx, m.ClientURL())
		return err
	})
}

// slowLeader slows down the disk of the leader, or lets each sync hang for many seconds. Another member must take over.
func (r *run) slowLeader(_, _ *cluster.Member) {
	r.t.Helper()
	if !r.settle(3) {
		return
	}
	r.load.Rest(false)
	m, delay := r.c.Leader(), oneOf(r.rng, 15*r.pace.heartbeat, 200*r.pace.heartbeat)
	r.note("every sync and commit of the leader %s takes %v", m.Name, delay)
	m.SlowDisk(delay)
	r.c.WaitFor(progressTime, "another member to take over from "+m.Name, func() bool {
		return slices.ContainsFunc(r.without(m), leads)
	})
	r.expectProgress(r.without(m), "a write and a read", writeAndRead)
}

// breakAllLinks cuts all members off from each other. Each must notice that it has no leader, or the clients that
// require one would never look for another member.
func (r *run) breakAllLinks(_, _ *cluster.Member) {
	r.t.Helper()
	r.quiet()
	r.note("no member can reach another")
	for _, m := range r.c.Members() {
		r.c.Partition(m)
	}
	for _, m := range r.c.Members() {
		r.c.Wait(m.Name+" to notice that it has no leader", func() bool { return m.Server().Leader() == 0 })
	}
}

// expectProgress tries a request on one member after another, until it succeeds. It need not succeed on each of them:
// a broken member may stay the leader, and be unable to reach one.
func (r *run) expectProgress(on []*cluster.Member, name string, request func(context.Context, *cluster.Member) error) {
	r.t.Helper()
	for end := time.Now().Add(progressTime); ; time.Sleep(r.pace.heartbeat) {
		ctx, cancel := context.WithTimeout(context.Background(), 8*r.pace.patience)
		err := request(ctx, on[0])
		if cancel(); err == nil {
			return
		}
		if time.Now().After(end) {
			r.t.Fatalf("a healthy majority has not completed %s in %v; %s says: %v", name, progressTime, on[0].Name, err)
		}
		on = slices.Concat(on[1:], on[:1])
	}
}
