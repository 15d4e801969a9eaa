package year

import (
	"os"
	"time"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// stranger returns a machine that is on the same network, but does not belong to the cluster. Its address stays taken until dismiss is called.
// The writer cannot reach it, because its port for clients differs.
func (l *life) stranger(host string) (m *cluster.Member, dismiss func()) {
	m = l.c.PrepareJoined()
	l.c.Forget(m)
	m.Host, l.taken[host] = host, true
	m.SetClock(l.skipped)
	m.Reconfigure(func(cfg *config.Config) { cfg.ListenClientURLs[0].Host = host + ":2378" })
	return m, func() {
		l.note("%s at %s is switched off", m.Name, host)
		m.Kill()
		m.Wipe()
		delete(l.taken, host)
	}
}

// secondCluster gives the address of a lost machine to one of two new machines, which are to found a cluster of their own.
func (l *life) secondCluster() {
	lost := l.victim()
	l.crash(lost)
	hosts := []string{lost.Host, "127.0.8.1"}
	var strangers []*cluster.Member
	for _, host := range hosts {
		m, dismiss := l.stranger(host)
		m.Reconfigure(func(cfg *config.Config) { cfg.Join = hosts })
		m.Run()
		defer dismiss()
		strangers = append(strangers, m)
	}
	time.Sleep(l.upTo(l.lostAfter * 3 / 2))
	l.replace(lost)
	l.awaitRecovery()
	for _, m := range strangers {
		l.await(m.Name+" serves clients", func() bool { return serves(m) })
		if members, revision := len(membersOf(m)), m.Server().Revision(); members != len(hosts) || revision != 1 {
			l.t.Fatalf("%s is in a cluster with %d members at revision %d", m.Name, members, revision)
		}
	}
}

// cloneRuns starts a copy of a disk at another address, while the original runs. The copy may be a moment or many days old, and may be forced.
func (l *life) cloneRuns() {
	original := l.victim()
	if l.copies[original] == "" {
		l.crash(original)
		l.start(original)
		l.awaitRecovery()
	}
	clone, dismiss := l.stranger(l.freeHost())
	defer dismiss()
	forced := l.rng.IntN(2) == 0
	clone.Reconfigure(func(cfg *config.Config) { l.useList(cfg); cfg.ForceNewCluster = forced })
	l.must(os.CopyFS(clone.DataDir(), os.DirFS(l.copies[original])))
	l.dropCopy(original)
	l.note("%s, a clone of %s, starts at %s; forced: %v", clone.Name, original.Name, clone.Host, forced)
	clone.Run()
	time.Sleep(l.upTo(2 * time.Minute))
}

// flagsAreForgotten adds the flags for forcing to a machine of the healthy cluster. They stay, through all later episodes.
func (l *life) flagsAreForgotten() {
	m := l.victim()
	l.crash(m)
	l.note("%s gets --force-new-cluster and --force-new-cluster-on", m.Name)
	l.setForced(m, true)
	m.Reconfigure(func(cfg *config.Config) { cfg.ForceNewClusterOn = m.Name })
	l.start(m)
	l.awaitRecovery()
}

func (l *life) setForced(m *cluster.Member, forced bool) {
	m.Reconfigure(func(cfg *config.Config) { cfg.ForceNewCluster = forced })
}
