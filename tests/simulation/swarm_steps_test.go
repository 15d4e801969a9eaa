package simulation

import (
	"context"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// The steps in this file are short, and most of them do not wait for the cluster to recover. So a swarm can take many.

func (r *run) reboot(m *cluster.Member) {
	r.note("%s loses its power, and starts again", m.Name)
	r.kill(m)
	r.launch(m)
}

// rebootAll cuts the power of all members. One of them stays off until a later step.
func (r *run) rebootAll(stays *cluster.Member) {
	r.note("all members lose their power, and %s stays off", stays.Name)
	for _, m := range r.c.Members() {
		r.kill(m)
	}
	for _, m := range r.without(stays) {
		r.launch(m)
	}
	time.Sleep(r.upTo(30 * r.pace.heartbeat))
}

// lag lets a member miss entries, and cuts its power while it catches up.
func (r *run) lag(m *cluster.Member) {
	r.note("%s loses its power, and misses entries", m.Name)
	r.kill(m)
	time.Sleep(r.upTo(30 * r.pace.heartbeat))
	r.cutPowerAtStart(m)
	r.launch(m)
}

// isolate lets a member miss entries while its clients stay connected. One of the entries adds a role.
func (r *run) isolate(m *cluster.Member) {
	if len(r.c.Members()) == 1 {
		return
	}
	r.note("%s is cut off, and misses entries", m.Name)
	r.c.Partition(m)
	time.Sleep(r.upTo(20 * r.pace.heartbeat))
	r.addRole(m)
	time.Sleep(r.upTo(30 * r.pace.heartbeat))
	if r.rng.IntN(4) > 0 {
		r.loseMessages(m)
	}
	if r.c.Heal(); r.rng.IntN(2) == 0 {
		r.quiet()
	}
}

// transferSlowly lets a member with a slow disk catch up by state transfers. It defragments meanwhile, and the leader
// changes during each transfer, so that the next one overlaps with it.
func (r *run) transferSlowly(m *cluster.Member) {
	if len(r.c.Members()) < 3 || !slices.Contains(r.up(), m) {
		return
	}
	r.note("%s misses entries, defragments, and catches up with a slow disk", m.Name)
	r.load.Rest(false)
	r.c.Partition(m)
	r.addRole(m)
	time.Sleep(20*r.pace.heartbeat + r.upTo(20*r.pace.heartbeat)) // without a leader, it defragments at once
	syncTime := r.upTo(oneOf(r.rng, r.pace.heartbeat, 8*r.pace.heartbeat))
	m.SlowDisk(syncTime)
	ctx, cancel := context.WithTimeout(context.Background(), r.upTo(2*r.pace.heartbeat))
	defer cancel()
	_, _ = m.Client().Defragment(ctx, m.ClientURL()) // continues without its client
	r.loseMessages(m)
	r.c.Heal()
	for range 3 {
		r.awaitTransfer(20 * r.pace.heartbeat)
		time.Sleep(r.upTo(syncTime + 1))
		followers := slices.DeleteFunc(r.without(m), leads)
		if len(followers) > 0 {
			r.passLeadership(oneOf(r.rng, followers...))
		}
	}
	r.quiet()
}

// awaitTransfer waits until a leader begins a state transfer, but not longer than patience.
func (r *run) awaitTransfer(patience time.Duration) {
	select {
	case <-r.seen.transfers:
	case <-time.After(patience):
	}
}

// passLeadership asks the leader to hand over, if there is one.
func (r *run) passLeadership(to *cluster.Member) {
	if i := slices.IndexFunc(r.up(), leads); i >= 0 && to.Running() {
		ctx, cancel := context.WithTimeout(context.Background(), 3*r.pace.heartbeat)
		defer cancel()
		_, err := r.up()[i].Client().MoveLeader(ctx, to.Server().ID())
		r.note("move leadership to %s: %v", to.Name, err)
	}
}

// starve slows down all links of a member. Answers then arrive when it has already sent further requests.
func (r *run) starve(m *cluster.Member) {
	delay := 3*r.pace.heartbeat + r.upTo(12*r.pace.heartbeat)
	r.load.Rest(false)
	r.note("the links of %s have a delay of %v", m.Name, delay)
	for _, other := range r.without(m) {
		r.c.SlowLink(m, other, delay/2, delay/2)
	}
	time.Sleep(20*r.pace.heartbeat + r.upTo(40*r.pace.heartbeat))
	for _, other := range r.without(m) {
		r.c.SlowLink(m, other, r.pace.delay/10, r.pace.delay)
	}
}

func (r *run) loseMessages(m *cluster.Member) {
	for _, other := range r.without(m) {
		r.c.LoseMessages(m, other)
	}
}

// reconnect breaks the connections of a member, and the next ones in the middle of their handshakes.
func (r *run) reconnect(m *cluster.Member) {
	r.note("%s loses its connections several times", m.Name)
	r.c.Network().BreakEarly(m.Host, len(r.without(m))*oneOf(r.rng, 1, 1, 2))
	r.loseMessages(m)
	time.Sleep(2 * r.pace.heartbeat) // meanwhile, it dials again
	r.c.Network().BreakEarly(m.Host, 0)
}

// reconnectOften breaks the connections of one member after another, and expects all to catch up in between. Otherwise,
// the next break would free a stream that is stuck.
func (r *run) reconnectOften(_, _ *cluster.Member) {
	r.t.Helper()
	r.quiet()
	r.load.Rest(true)
	defer r.load.Rest(false)
	for range 60 {
		m := oneOf(r.rng, r.c.Leader(), oneOf(r.rng, r.c.Members()...))
		r.reconnect(m)
		r.expectProgress(r.c.Members(), "a write and a read", writeAndRead)
		r.c.WaitApplied()
	}
}

// compactNow compacts at one of the newest revisions, which is often a deletion.
func (r *run) compactNow(m *cluster.Member) {
	endpoint, back := r.rng.IntN(len(r.load.targets)), oneOf[int64](r.rng, 0, 0, 1, 5)
	rev := r.load.Watched() - back
	if r.rng.IntN(2) == 0 {
		rev = r.load.Delete(endpoint, "k0")
		time.Sleep(r.pace.heartbeat)
	}
	if rev = min(rev, r.load.Watched()); rev >= 2 && slices.Contains(r.up(), m) {
		r.note("compact at %d", rev)
		r.mayInterrupt(m, "a compaction", "/db$", func(context.Context) { r.load.Compact(endpoint, rev) })
	}
}

func (r *run) defragmentNow(m *cluster.Member) {
	if slices.Contains(r.up(), m) {
		r.note("defragment %s", m.Name)
		client, url := m.Client(), m.ClientURL()
		r.mayInterrupt(m, "a defragmentation", "/snap/", func(ctx context.Context) {
			_, _ = client.Defragment(ctx, url) // fails if the power does
		})
	}
}

// mayInterrupt runs work. In half of the cases, m loses its power at a sync that matches pattern, and starts again.
func (r *run) mayInterrupt(m *cluster.Member, name, pattern string, work func(context.Context)) {
	ctx, cancel := context.WithTimeout(context.Background(), r.pace.patience)
	defer cancel()
	if r.rng.IntN(2) == 0 || r.hasty != nil && !r.hasty.crashes {
		work(ctx)
		return
	}
	cut := r.planCut(m, name, pattern, 8)
	cut.meanwhile(func() { work(ctx); time.Sleep(3 * r.pace.heartbeat) })
	cut.await(ctx)
	cancel()
	r.launch(m)
	<-cut.ended
}

// joinWithCuts adds a member whose first starts are interrupted. A large cluster loses m first, and the new member may
// get its address.
func (r *run) joinWithCuts(m *cluster.Member) {
	r.t.Helper()
	r.quiet()
	r.removeLearners()
	replaces := len(r.c.Members()) > 2
	if replaces {
		r.remove(m)
	} else if len(r.c.Members()) == 1 {
		if _, err := m.Client().MemberRemove(r.t.Context(), m.Server().ID()); err == nil {
			r.t.Fatalf("%s was removed, although it is the only member", m.Name)
		}
	}
	client := r.c.Leader().Client()
	added := r.c.Prepare()
	if replaces && r.rng.IntN(2) == 0 {
		added.Host = m.Host
		r.listMembersIn(added)
	}
	r.note("%s is added at %s", added.Name, added.Host)
	_, err := client.MemberAddAsLearner(r.t.Context(), []string{added.PeerURL()})
	r.must(err)
	r.c.Refresh()
	added.SlowDisk(r.upTo(r.syncTime))
	for range 1 + r.rng.IntN(3) {
		r.startWithCutDuring(added, "the start of a new member", oneOf(r.rng, "", "/db$"), 20)
	}
	r.quiet()
	added.Promote()
	r.load.use(r.c.Members())
}

// relocate starts a member at another address. The member list is corrected afterwards.
func (r *run) relocate(m *cluster.Member) {
	r.t.Helper()
	r.quiet()
	r.removeLearners()
	id := m.Server().ID()
	r.kill(m)
	r.move(m)
	r.launch(m)
	r.load.use(r.c.Members())
	r.quiet()
	if len(r.c.Members()) > 1 { // the only member corrects the list itself
		_, err := m.Client().MemberUpdate(r.t.Context(), id, []string{m.PeerURL()})
		r.must(err)
		r.c.WaitApplied()
	}
}

// listMembersIn sets --initial-cluster of a member that is off to the current members.
func (r *run) listMembersIn(m *cluster.Member) {
	var initial []config.InitialMember
	for _, one := range r.c.Members() {
		initial = append(initial, config.InitialMember{Name: one.Name, PeerURLs: []string{one.PeerURL()}})
	}
	m.Reconfigure(func(c *config.Config) { c.InitialCluster = initial })
}

// foundWithCuts founds the cluster once more on empty disks, while its members lose their power.
func (r *run) foundWithCuts() {
	for _, m := range r.c.Members() {
		r.kill(m)
		r.wipe(m)
	}
	r.seen.forgetCluster()
	for _, m := range r.c.Members() {
		m.SlowDisk(r.upTo(r.syncTime + 1))
		r.startWithCutDuring(m, "the founding", "", 16)
		r.launch(m)
	}
}
