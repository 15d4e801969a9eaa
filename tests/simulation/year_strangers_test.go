package simulation

import (
	"os"
	"time"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// stranger returns a machine that is on the same network, but does not belong to the cluster. Its address stays
// taken until dismiss is called. The load cannot reach it, because its port for clients differs.
func (y *year) stranger(host string) (m *cluster.Member, dismiss func()) {
	m = y.c.PrepareJoined()
	y.c.Forget(m)
	y.seen.setApart(m, true)
	m.Host = host
	y.taken[host] = true
	m.SetClock(y.skipped)
	m.Reconfigure(func(cfg *config.Config) { cfg.ListenClientURLs[0].Host = host + ":2378" })
	return m, func() {
		y.note("%s at %s is switched off", m.Name, host)
		m.Kill()
		m.Wipe()
		delete(y.taken, host)
	}
}

// secondCluster gives the address of a lost machine to one of two new machines, which are to found a cluster of their
// own.
func (y *year) secondCluster() {
	lost := y.victim()
	y.crash(lost)
	hosts := []string{lost.Host, "127.0.8.1"}
	var strangers []*cluster.Member
	for _, host := range hosts {
		m, dismiss := y.stranger(host)
		m.Reconfigure(func(cfg *config.Config) { cfg.Join = hosts })
		m.Run()
		defer dismiss()
		strangers = append(strangers, m)
	}
	time.Sleep(y.upTo(y.machines.replaceAfter * 3 / 2))
	y.replace(lost)
	y.awaitRecovery()
	for _, m := range strangers {
		y.await(m.Name+" serves clients", func() bool { return serves(m) })
		members := len(m.Server().Members())
		if revision := m.Server().Revision(); members != len(hosts) || revision != 1 {
			y.t.Fatalf("%s is in a cluster with %d members at revision %d", m.Name, members, revision)
		}
	}
}

// cloneRuns starts a copy of a disk at another address, while the original runs. The copy may be a moment or many
// days old, and may be forced.
func (y *year) cloneRuns() {
	original := y.victim()
	if y.copies[original] == "" {
		y.crash(original)
		y.switchOn(original)
		y.awaitRecovery()
	}
	clone, dismiss := y.stranger(y.freeHost())
	defer dismiss()
	forced := y.rng.IntN(2) == 0
	y.setForced(clone, forced)
	clone.Reconfigure(y.useList)
	y.must(os.CopyFS(clone.DataDir(), os.DirFS(y.copies[original])))
	y.dropCopy(original)
	y.note("%s, a clone of %s, starts at %s; forced: %v", clone.Name, original.Name, clone.Host, forced)
	clone.Run()
	time.Sleep(y.upTo(2 * time.Minute))
}

// flagsAreForgotten adds the flags for forcing to a machine of the healthy cluster. They stay, through all later
// episodes.
func (y *year) flagsAreForgotten() {
	m := y.victim()
	y.crash(m)
	y.note("%s gets --force-new-cluster and --force-new-cluster-on", m.Name)
	y.setForced(m, true)
	m.Reconfigure(func(cfg *config.Config) { cfg.ForceNewClusterOn = m.Name })
	y.switchOn(m)
	y.awaitRecovery()
}

func (y *year) setForced(m *cluster.Member, forced bool) {
	m.Reconfigure(func(cfg *config.Config) { cfg.ForceNewCluster = forced })
}
