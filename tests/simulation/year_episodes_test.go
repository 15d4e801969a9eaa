package simulation

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// addresses is small, so that machines often get an address that another one has had.
const addresses = 9

// episodes returns the episodes of a year. Each begins in a healthy cluster, and ends with five running machines.
func (y *year) episodes() []episode {
	return []episode{
		{"a machine restarts", func() { y.returns() }},
		{"a machine restarts with another address", func() { y.returns(y.readdress) }},
		{"a machine returns with an empty disk", func() { y.returns(y.wipe) }},
		{"a machine returns with an empty disk and another address", func() { y.returns(y.wipe, y.readdress) }},
		{"a machine returns with an old disk", y.returnsWithOldDisk},
		{"a voter returns after it was replaced", y.returnsLate},
		{"a machine is lost for good", y.lostForGood},
		{"a machine is taken out of service", y.leaves},
		{"the wanted size changes", y.resize},
		{"all machines restart with other addresses", y.powerFails},
		{"a majority is lost for good", func() { y.withoutMajority(y.majorityLost) }},
		{"another cluster gets the address of a lost machine", y.secondCluster},
		{"a clone runs beside its original", y.cloneRuns},
		{"the flags for forcing are forgotten", y.flagsAreForgotten},
	}
}

// returns lets a machine crash, changes it, and starts it again.
func (y *year) returns(changes ...func(*cluster.Member)) {
	m := y.victim()
	y.crash(m)
	for _, change := range changes {
		change(m)
	}
	time.Sleep(y.upTo(oneOf(y.rng, time.Second, time.Minute, y.machines.replaceAfter*5/4)))
	y.switchOn(m)
}

// returnsWithOldDisk may need an operator if the copy is from before a forcing, and its voters have had other
// addresses.
func (y *year) returnsWithOldDisk() {
	var leftBehind *cluster.Member
	y.returns(func(m *cluster.Member) {
		if y.beforeForcing[y.copies[m]] {
			leftBehind = m
		}
		y.useOldDisk(m)
	})
	if m := leftBehind; m != nil {
		time.Sleep(y.upTo(time.Minute))
		if serves(m) {
			return
		}
		y.crash(m)
		y.wipe(m)
		y.dropCopy(m)
		y.switchOn(m)
	}
}

func (y *year) returnsLate() {
	m := oneOf(y.rng, y.voting()...)
	y.crash(m)
	if y.machines.voters < len(y.all) {
		y.awaitRecovery()
	} else {
		time.Sleep(y.machines.replaceAfter * 3 / 2) // there is no standby, so the voter stays
	}
	y.switchOn(m)
}

func (y *year) lostForGood() {
	m := y.victim()
	y.crash(m)
	time.Sleep(y.upTo(y.machines.replaceAfter * 3 / 2))
	y.replace(m)
}

func (y *year) leaves() {
	m := y.victim()
	id := m.Server().ID()
	y.note("%s is removed", m.Name)
	y.await(m.Name+" has left", func() bool {
		if m.Ended() == nil {
			ctx, cancel := context.WithTimeout(y.t.Context(), time.Minute)
			defer cancel()
			_, _ = y.other(m).Client().MemberRemove(ctx, id) // fails until the members have been connected for a while
			time.Sleep(10 * time.Second)
		}
		return m.Ended() != nil
	})
	if err := m.Ended(); !errors.Is(err, server.ErrLeft) {
		y.t.Fatalf("%s has ended with %v", m.Name, err)
	}
	y.crash(m)
	y.replace(m)
}

func (y *year) resize() {
	y.machines.voters = map[int]int{3: 5, 5: 3}[y.machines.voters]
	y.note("%d voters are wanted", y.machines.voters)
	y.setPolicy()
}

func (y *year) powerFails() {
	time.Sleep(70 * time.Second) // until a flag for forcing that has stayed counts as forgotten
	y.withoutMajority(y.restartAllElsewhere)
}

func (y *year) restartAllElsewhere() {
	for _, m := range y.all {
		y.crash(m)
	}
	for _, i := range y.rng.Perm(len(y.all)) {
		y.readdress(y.all[i])
	}
	for _, i := range y.rng.Perm(len(y.all)) {
		time.Sleep(y.upTo(time.Minute))
		y.switchOn(y.all[i])
	}
}

// majorityLost leaves only the leader, which has all acknowledged writes. The operator continues with it, as the
// manual says.
func (y *year) majorityLost() {
	survivor := y.c.Leader()
	others := slices.DeleteFunc(y.running(), func(m *cluster.Member) bool { return m == survivor })
	for _, m := range others {
		y.crash(m)
		y.wipe(m)
	}
	for _, m := range others[:y.rng.IntN(len(others)+1)] { // these must not found another cluster
		y.switchOn(m)
	}
	time.Sleep(y.upTo(2 * time.Minute))
	y.crash(survivor)
	for _, dir := range y.copies {
		y.beforeForcing[dir] = true
	}
	y.setForced(survivor, true)
	// With the history, the watchers can show which of the unanswered writes were kept. loseQuorum has the default.
	survivor.Reconfigure(func(cfg *config.Config) { cfg.BumpRevision = 0 })
	y.note("--force-new-cluster, which is never removed")
	y.switchOn(survivor)
	y.await(survivor.Name+" serves clients", func() bool { return serves(survivor) })
	for _, m := range others {
		if y.off[m] {
			y.switchOn(m)
		}
	}
}

// other returns a running voter other than m.
func (y *year) other(m *cluster.Member) *cluster.Member {
	return oneOf(y.rng, slices.DeleteFunc(y.voting(), func(one *cluster.Member) bool { return one == m })...)
}

// switchOn starts a machine, and leads some of the clients to it.
func (y *year) switchOn(m *cluster.Member) {
	y.note("%s starts at %s", m.Name, m.Host)
	others := y.running()
	y.launch(m)
	if y.load != nil {
		y.load.use(append(others, m))
	}
}

// crash switches a machine off. Sometimes, somebody then makes a copy of its disk.
func (y *year) crash(m *cluster.Member) {
	y.note("%s crashes", m.Name)
	y.kill(m)
	if _, err := os.Stat(m.DatabaseFile()); err == nil && y.copies[m] == "" {
		y.copies[m] = y.t.TempDir()
		y.must(os.CopyFS(y.copies[m], os.DirFS(m.DataDir())))
	}
}

func (y *year) useOldDisk(m *cluster.Member) {
	y.wipe(m)
	y.note("%s gets an old copy of its disk", m.Name)
	y.must(os.CopyFS(m.DataDir(), os.DirFS(y.copies[m])))
	y.dropCopy(m)
	y.setForced(m, false) // the copy may be from before the flag and from another address, and would then run on its own
}

func (y *year) dropCopy(m *cluster.Member) {
	y.must(os.RemoveAll(y.copies[m]))
	delete(y.copies, m)
}

// readdress gives a stopped machine an address that no machine has at the moment.
func (y *year) readdress(m *cluster.Member) {
	m.Host = y.freeHost()
	y.listMachines(y.all)
}

func (y *year) freeHost() string {
	for {
		host := fmt.Sprint("127.0.1.", 1+y.rng.IntN(addresses))
		if !y.taken[host] && !slices.ContainsFunc(y.all, func(m *cluster.Member) bool { return m.Host == host }) {
			return host
		}
	}
}

// buy adds a machine, but does not start it.
func (y *year) buy() *cluster.Member {
	m := y.addMachine()
	m.Reconfigure(y.useList)
	m.Host = ""
	m.SetClock(y.skipped)
	y.all = append(y.all, m)
	y.readdress(m)
	return m
}

// replace throws a stopped machine away, and starts a new one. The new one takes its place in --join.
func (y *year) replace(old *cluster.Member) {
	y.note("%s is thrown away", old.Name)
	old.Wipe()
	y.dropCopy(old)
	y.c.Forget(old)
	delete(y.off, old)
	at := slices.Index(y.all, old)
	old.Host = "127.0.9.9" // its address is free again
	m := y.buy()
	y.all[at] = m
	y.all = y.all[:len(y.all)-1]
	y.listMachines(y.all)
	y.switchOn(m)
}
