package simulation

import (
	"context"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// The steps in this file are mistakes of an operator. The clients continue meanwhile, and must lose nothing.

// outsiderHost is the address of a machine that is no member.
const outsiderHost = "127.0.9.1"

// forceInHaste forces m, or both members, while the others are only off. Those return, and must take no writes. The
// operator then puts back the directories that the forced members had before.
func (r *run) forceInHaste(m, other *cluster.Member) {
	r.t.Helper()
	if !r.settle(3) {
		return
	}
	forced := []*cluster.Member{m, other}[:oneOf(r.rng, 1, 1, 2)]
	old := slices.DeleteFunc(r.c.Members(), func(m *cluster.Member) bool { return slices.Contains(forced, m) })
	r.load.use(old)
	for _, m := range r.c.Members() {
		r.kill(m)
	}
	var undo []func()
	for _, m := range forced {
		undo = append(undo, r.force(m))
	}
	for _, m := range forced {
		r.launch(m)
		m.AwaitReady()
	}
	for _, m := range old {
		r.launch(m)
	}
	for _, m := range forced {
		r.c.Wait(m.Name+" to report the other cluster", func() bool { return reportsRival(m) })
	}
	if time.Sleep(5 * time.Second); r.rng.IntN(2) == 0 {
		r.note("%s is cut off", m.Name)
		r.c.Partition(m)
		time.Sleep(25 * time.Second)
	}
	if i := slices.IndexFunc(old, r.takesWrites); i >= 0 {
		r.t.Fatalf("%s takes writes, although it has started beside a forced member", old[i].Name)
	}
	r.c.Heal()
	for _, putBack := range undo {
		putBack()
	}
	r.quiet()
	r.load.use(r.c.Members())
}

// force runs a member that is off with --force-new-cluster, until it serves clients.
func (r *run) force(m *cluster.Member) (undo func()) {
	r.t.Helper()
	r.note("%s is forced", m.Name)
	saved := r.t.TempDir()
	r.must(os.CopyFS(saved, os.DirFS(m.DataDir())))
	r.seen.setApart(m, true)
	m.Reconfigure(func(c *config.Config) { c.ForceNewCluster = true })
	if r.rng.IntN(2) == 0 {
		r.startWithCutDuring(m, "a forced start", "", 8)
	}
	r.launch(m)
	m.AwaitReady()
	r.kill(m)
	m.Reconfigure(func(c *config.Config) { c.ForceNewCluster = false })
	return func() {
		r.note("%s gets its old directory back", m.Name)
		r.kill(m)
		m.Wipe()
		m.Repaired()
		r.must(os.CopyFS(m.DataDir(), os.DirFS(saved)))
		r.seen.setApart(m, false)
	}
}

func (r *run) takesWrites(m *cluster.Member) bool {
	if !isReady(m) {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.pace.patience)
	defer cancel()
	_, err := m.Client().Grant(ctx, 1) // a put would have to be in the history
	return err == nil
}

// cloneDisk starts a copy of a member beside it. The copy must stop, or be forced into a cluster of its own.
func (r *run) cloneDisk(m *cluster.Member) {
	r.t.Helper()
	if !r.settle(2) {
		return
	}
	forced := r.rng.IntN(2) == 0
	r.note("a copy of %s starts; forced: %v", m.Name, forced)
	clone, rev := r.outsider(outsiderHost), m.Server().Revision()
	defer clone.Kill()
	m.Stop()
	r.must(os.CopyFS(clone.DataDir(), os.DirFS(m.DataDir())))
	r.launch(m)
	r.quiet()
	clone.Reconfigure(func(c *config.Config) { c.ForceNewCluster = forced })
	if clone.Run(); !forced {
		r.c.Wait("the copy to stop", func() bool { return clone.Ended() != nil })
		return
	}
	clone.AwaitReady()
	if has := clone.Server().Revision(); has < rev {
		r.t.Fatalf("the copy has revision %d, but %s had revision %d", has, m.Name, rev)
	}
	r.checkHash(clone, rev)
	time.Sleep(5 * time.Second)
	if slices.ContainsFunc(r.c.Members(), reportsRival) {
		r.t.Fatal("the forced copy has called its original")
	}
}

// meetStranger starts a machine of another installation. It asks m to let it join, or founds its own cluster at the
// address of m. Neither side may take the other for one of its own.
func (r *run) meetStranger(m *cluster.Member) {
	r.t.Helper()
	if !r.settle(3) {
		return
	}
	host := oneOf(r.rng, outsiderHost, m.Host)
	r.note("a stranger starts at %s, and has %s in its list", host, m.Name)
	if host == m.Host {
		r.load.use(r.without(m))
		r.kill(m)
	}
	stranger := r.outsider(host)
	stranger.Reconfigure(func(c *config.Config) {
		c.Join, c.InitialCluster, c.AdvertisePeerURLs, c.AdvertiseClientURLs = []string{m.Host}, nil, nil, nil
	})
	stranger.Run()
	time.Sleep(8 * time.Second)
	if s := stranger.Server(); s != nil && len(s.Members()) > 1 {
		r.t.Errorf("the stranger has joined the cluster: %v", s.Members())
	}
	stranger.Kill()
	r.quiet()
	r.load.use(r.c.Members())
}

// outsider returns a machine that is off, and does not count as a member.
func (r *run) outsider(host string) *cluster.Member {
	m := r.c.PrepareJoined()
	r.c.Forget(m)
	r.seen.setApart(m, true)
	m.Host = host
	return m
}

// removeBoth removes both members of a cluster at the same time. One must remain, and gets a new peer.
func (r *run) removeBoth(m, other *cluster.Member) {
	r.t.Helper()
	if !r.settle(2) || len(r.c.Members()) > 2 {
		return
	}
	r.note("both members are removed through %s", m.Name)
	ctx, cancel := context.WithTimeout(context.Background(), 4*r.pace.patience)
	defer cancel()
	var asked sync.WaitGroup
	for _, id := range []uint64{m.Server().ID(), other.Server().ID()} {
		client := m.Client()
		asked.Go(func() { _, _ = client.MemberRemove(ctx, id) }) // one must fail, and the other may lose its answer
	}
	asked.Wait()
	r.c.Wait("one member to stop", func() bool { return stopped(m.Server()) || stopped(other.Server()) })
	if stopped(other.Server()) {
		m, other = other, m
	}
	m.Kill()
	r.c.Forget(m)
	r.load.use(r.c.Members())
	r.c.Wait(other.Name+" to continue alone", func() bool { return r.takesWrites(other) })
	r.c.AddMember(false)
	r.load.use(r.c.Members())
}

// settle heals all faults, and removes leftover learners. It reports whether the cluster has at least the given number
// of members, and takes no backups: a second cluster with the same flags would write to its repository.
func (r *run) settle(members int) bool {
	r.t.Helper()
	r.quiet()
	r.removeLearners()
	return len(r.c.Members()) >= members && r.backups == nil
}
